using Storage.Block;

namespace Storage.Volumes;

/// <summary>Deals with the outcomes of looking a volume or group up by its name.</summary>
public static class LookUps
{
    /// <summary>Refuses if a name that was found by an identifier has since been taken from that volume.</summary>
    /// <param name="name">The name.</param>
    /// <param name="found">The volume that has it now; null for none.</param>
    /// <param name="id">The id that it has to have; null for any.</param>
    public static void ExpectId(VolumeName name, VolumeInfo? found, string? id)
    {
        if (id is not null && found?.Id != id)
        {
            throw new VolumeException(
                VolumeProblem.Conflict,
                $"volume {name} was renamed or removed meanwhile: try again"
            );
        }
    }

    /// <summary>Null if there is none of that name.</summary>
    public static async Task<T?> OrNullAsync<T>(this ValueTask<T> lookUp)
        where T : class?
    {
        try
        {
            return await lookUp;
        }
        catch (VolumeException e) when (e.Problem is VolumeProblem.NotFound or VolumeProblem.Removing)
        {
            return null;
        }
    }
}

using Storage.Block;

namespace Storage.Volumes;

/// <summary>For those to whom a missing volume or group is no error.</summary>
internal static class LookUps
{
    /// <summary>Null if there is none of that name.</summary>
    public static async Task<T?> OrNullAsync<T>(this ValueTask<T> lookUp)
        where T : class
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

using Storage.Cluster;

namespace Storage.Services;

/// <summary>Finds the identities whose capabilities name a pool or a namespace. The monitors end those capabilities.
/// </summary>
internal static class IdentityFinder
{
    public static Task OfPlaceAsync(Inquiry inquiry)
    {
        string? inside = inquiry.Change.Kind == ChangeKind.RemoveNamespace ? inquiry.Change.Name : null;
        var place = new BackupPlace(inquiry.Pool.Name, inside);
        foreach (
            Entity identity in inquiry.Map.Security.Entities.Values.Where(one =>
                one.Rights.Items.Any(item =>
                    item.Pool is { } pool && place.Includes(new BackupPlace(pool, item.Namespace))
                )
            )
        )
        {
            string text =
                inquiry.Map.Level >= FormatLevel.IdentityEpochs
                    ? $"identity {identity.Name} loses its rights to {place}, and has none to a later one of that name"
                    : $"identity {identity.Name} keeps its rights to the name {place}, because the upgrade is not "
                        + "finished: end them with 'storage auth rm' or 'storage auth caps' before you reuse the name";
            inquiry.Add(new(DependentKind.Identity, DependentFate.Ends, text));
        }

        return Task.CompletedTask;
    }
}

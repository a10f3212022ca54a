using Storage.Block;
using Storage.Cluster;
using Storage.Volumes;

namespace Storage.Services;

/// <summary>Finds what names a node.</summary>
internal static class NodeFinder
{
    private const int PageSize = 512;

    /// <summary>What is said of work that was typed on the node.</summary>
    public static string GoesOn(Inquiry inquiry) =>
        $"was made on {HostOf(inquiry)}, but belongs to the cluster and goes on"
        + (inquiry.Map.Level < FormatLevel.NamedLosses ? " in the gateways that have been upgraded" : "");

    /// <summary>Finds the volumes that are attached to the node. Its guests may still run, so they are not freed.
    /// </summary>
    public static Task AttachedAsync(Inquiry inquiry) => inquiry.InEachAsync(inquiry.VolumePools, async pool =>
        {
            string[] names = [HostOf(inquiry), inquiry.Change.Name];
            for (string? after = ""; after is not null; )
            {
                (IReadOnlyList<ListedVolume> page, after) = await inquiry.Store.Listing.ReadPageAsync(
                    pool.Name,
                    "",
                    after,
                    PageSize,
                    inquiry.Cancellation
                );
                foreach (VolumeInfo volume in page.Select(one => one.Info).OfType<VolumeInfo>())
                {
                    if (
                        Array.Find(names, name => volume.Attachments.Active.Any(one => one.Matches([name]))) is { } node
                    )
                    {
                        string text =
                            $"volume {volume.Name} stays attached to {node}, until you run 'storage volume detach "
                            + $"{volume.Name} --from {node} --force'";
                        inquiry.Add(new(DependentKind.Volume, DependentFate.Stays, text, volume.Name));
                    }
                }
            }
        });

    private static string HostOf(Inquiry inquiry) => inquiry.Change.Name[Entity.NodePrefix.Length..];
}

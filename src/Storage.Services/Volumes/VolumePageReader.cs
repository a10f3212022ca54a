using Google.Protobuf;
using Storage.Block;
using Storage.Cluster;
using Storage.Contracts;
using Storage.Monitor.Status;
using Storage.Volumes;

namespace Storage.Services;

/// <summary>Reads one page of a list of volumes.</summary>
internal sealed class VolumePageReader
{
    private readonly VolumeStore _store;
    private readonly ReadableVolumes _readable;
    private readonly ListVolumesRequest _request;
    private readonly VolumeList _page = new();
    private readonly List<VolumeInfo> _headers = [];

    // Many clones have the same parent.
    private readonly Dictionary<
        (long Pool, string Volume, ulong Snapshot),
        (VolumeName Name, bool IsRemoved)?
    > _parents = [];

    private VolumePageReader(VolumeStore store, ReadableVolumes readable, ListVolumesRequest request) =>
        (_store, _readable, _request) = (store, readable, request);

    public static async Task<VolumeList> ReadAsync(
        ServiceContext context,
        ListVolumesRequest request,
        Caller caller,
        CancellationToken cancellation
    )
    {
        string pool = ReadableVolumes.PoolOf(request.Pool);
        string? inside = ReadableVolumes.NamespaceOf(request.Namespace);
        string? beginning = ReadableVolumes.NamePrefixOf(request.NamePrefix);
        ReadableVolumes readable;
        List<string> prefixes;
        if (inside is null && beginning is null)
        {
            readable = await ReadableVolumes.RequireAnyAsync(context, caller, pool, cancellation);
            prefixes = readable.PrefixesIn(pool);
        }
        else
        {
            await context.Rights.RequireAsync(caller, pool, inside, Access.Read, cancellation);
            readable = await ReadableVolumes.OfAsync(context, caller, cancellation);
            prefixes = [inside is null ? beginning! : $"{inside}/{beginning}"];
        }

        if ((await context.ReadHealthAsync())?.OfPool(pool) == DataState.Unavailable)
        {
            caller.Warn($"pool {pool} is unavailable, so the list may wait; 'storage health' says why");
        }

        var reader = new VolumePageReader(context.Store, readable, request);
        VolumeList page = await reader.FillAsync(pool, prefixes, cancellation);
        DataHealth? health = await context.ReadHealthAsync(); // anew, if the list has waited
        foreach ((Contracts.Volume volume, VolumeInfo header) in page.Volumes.Zip(reader._headers))
        {
            DataHealthReader.Describe(health, volume, header);
        }

        if (request.FindProtection)
        {
            await new ProtectionService(context).DescribeAsync(page, reader._headers, caller, cancellation);
        }

        return page;
    }

    private async Task<VolumeList> FillAsync(string pool, List<string> prefixes, CancellationToken cancellation)
    {
        int left = Pages.SizeOf(_request.PageSize);
        string after = Pages.KeyOf(_request.PageToken);
        int bytes = 0;
        foreach (string prefix in prefixes)
        {
            (IReadOnlyList<ListedVolume> volumes, string? last) = await _store.Listing.ReadPageAsync(
                pool,
                prefix,
                after,
                left,
                cancellation
            );
            foreach (ListedVolume volume in volumes.Where(IsAskedFor))
            {
                bytes += await AddAsync(volume, cancellation);
                if (bytes > Pages.MostBytes)
                {
                    last = volume.Name.Name;
                    break;
                }
            }

            left -= volumes.Count;
            last ??= left == 0 && prefix != prefixes[^1] ? volumes[^1].Name.Name : null;
            if (last is not null)
            {
                _page.NextPageToken = Pages.TokenOf(last);
                break;
            }
        }

        return _page;
    }

    // In the pool's directory, the prefix of a name also matches the namespaces that begin with it.
    private bool IsAskedFor(ListedVolume volume) =>
        _request.NamePrefix.Length == 0 || (volume.Name.Namespace ?? "") == _request.Namespace;

    // Returns the bytes by which the page grows.
    private async ValueTask<int> AddAsync(ListedVolume listed, CancellationToken cancellation)
    {
        if (listed.Damage is { } damage)
        {
            _page.Damaged.Add(damage);
            return CodedOutputStream.ComputeStringSize(damage);
        }

        VolumeInfo info = listed.Info!;
        Contracts.Volume volume = VolumeMessages.Describe(info);
        if (
            _request.FindParents
            && await FindParentAsync(info, cancellation) is { } parent
            && _readable.Contains(parent.Name)
        )
        {
            (volume.Parent, volume.ParentRemoved) = (parent.Name.ToString(), parent.IsRemoved);
        }

        _page.Volumes.Add(volume);
        _headers.Add(info);
        return volume.CalculateSize();
    }

    private async ValueTask<(VolumeName Name, bool IsRemoved)?> FindParentAsync(
        VolumeInfo info,
        CancellationToken cancellation
    )
    {
        if (info.Parent is not { IsOwnCopy: false } parent)
        {
            return null;
        }

        (long, string, ulong) key = (parent.PoolId, parent.VolumeId, parent.SnapshotId);
        if (!_parents.TryGetValue(key, out (VolumeName Name, bool IsRemoved)? found))
        {
            found = _parents[key] = await _store.Clones.FindParentAsync(info, cancellation);
        }

        return found;
    }
}

using Storage.Block;

namespace Storage.Csi.Controllers;

/// <summary>Notes in a share's metadata to which nodes it is published. A share has no attachments, but Kubernetes
/// compares the nodes that a list names with its own records, and publishes again where one is missing.</summary>
internal sealed class SharePublications(ControllerCall call, VolumeInfo share)
{
    private const int ReadAtOnce = 100;

    // With the UUID in it, a copy of the note means nothing on another share.
    private string Prefix => $"csi-node.{share.Uuid:N}.";

    /// <summary>The names of the nodes.</summary>
    public async Task<List<string>> ListAsync()
    {
        List<string> nodes = [];
        for (string? after = Prefix; after is not null; )
        {
            (List<KeyValuePair<string, string>> notes, bool more) = await call.Store.Metadata.ReadPageAsync(
                share,
                after,
                ReadAtOnce,
                call.Cancellation
            );
            int others = notes.RemoveAll(note => !note.Key.StartsWith(Prefix, StringComparison.Ordinal));
            nodes.AddRange(notes.Select(note => note.Value));
            after = more && others == 0 && notes.Count > 0 ? notes[^1].Key : null;
        }

        return nodes;
    }

    public Task AddAsync(string node) => ChangeAsync(new() { Set = { [KeyOf(node)] = node } });

    /// <summary>Removes a node, or all nodes for an empty name.</summary>
    public async Task RemoveAsync(string node)
    {
        foreach (string one in node.Length == 0 ? await ListAsync() : [node])
        {
            await ChangeAsync(new() { Remove = { KeyOf(one) } });
        }
    }

    private string KeyOf(string node) => Prefix + StoredNames.Hash(node);

    private async Task ChangeAsync(Contracts.ChangeVolumeMetadataRequest request)
    {
        request.Volume = new VolumeId(share.Uuid).Reference;
        await call.Services.VolumeMetadata.ChangeAsync(request, call.Caller, call.Cancellation);
    }
}

using Storage.Gateway;

namespace Storage.Nodes.Libvirt;

/// <summary>A disk of a guest that looks like a volume: one that <c>libvirt attach</c> has made, or that was pasted
/// from <c>volume attach-line</c>. The XML does not say of which cluster.</summary>
/// <param name="Target">libvirt's name of the device, as in <c>vdb</c>.</param>
/// <param name="Source">The path of a vhost-user disk's socket, or the name of an NBD disk's export.</param>
/// <param name="IsReadOnly">The guest may only read.</param>
public sealed record LibvirtDisk(string Target, string Source, bool IsReadOnly)
{
    /// <summary>What the name of a vhost-user disk's socket says; null for an NBD disk.</summary>
    public VhostExport? Export { get; init; }

    /// <summary>The Unix socket or the HOST:PORT of an NBD disk's gateway; null for a vhost-user disk.</summary>
    public string? Server { get; init; }

    /// <summary>libvirt was told that several guests write to it.</summary>
    public bool IsShareable { get; init; }

    /// <summary>What <c>libvirt attach</c> has noted in the guest's metadata; null for a pasted disk.</summary>
    public DiskNote? Note { get; init; }

    /// <summary>What a vhost-user disk's socket serves now; null for an NBD disk. It differs from
    /// <see cref="Export"/> if the volume was removed and restored under its name.</summary>
    public VhostExport? Served =>
        Export is not null && new FileInfo(Source).LinkTarget is { } target
            ? VhostExport.TryParse(Path.GetFileName(target)) ?? Export
            : Export;

    /// <summary>The UUID of a vhost-user disk's volume; null for an NBD disk, which is found by its name.</summary>
    public Guid? VolumeUuid => Served?.Volume;

    /// <summary>The volume as commands take it: <c>id:UUID</c>, or the export's name, which may be a snapshot's.
    /// </summary>
    public string Volume => VolumeUuid is { } uuid ? $"id:{uuid}" : Source;

    /// <summary>It shows a snapshot.</summary>
    public bool IsSnapshot => Export is null ? Source.Contains('@') : Export.SnapshotId != 0;
}

/// <summary>What a guest's metadata says of one disk. It travels with the guest's definition.</summary>
/// <param name="Source">The disk's <see cref="LibvirtDisk.Source"/>.</param>
/// <param name="Volume">The full name that the volume or snapshot had when it was attached.</param>
/// <param name="Uuid">The UUID that the volume had then.</param>
public sealed record DiskNote(string Source, string Volume, Guid Uuid);

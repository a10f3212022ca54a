using Storage.Volumes;

namespace Storage.Block;

// What is no part of the public interface has a class for each duty.
public sealed partial class VolumeStore
{
    /// <summary>Attaches volumes to nodes, and detaches them.</summary>
    internal VolumeAttacher Attacher => field ??= new(this);

    internal VolumeClones Clones => field ??= new(this);

    internal LuksContainers Containers => field ??= new(this);

    internal VolumeCopier Copier => field ??= new(this);

    internal VolumeCreation Creation => field ??= new(this);

    internal VolumeExport Export => field ??= new(this);

    internal CloneFlattener Flattener => field ??= new(this);

    internal VolumeGroups Groups => field ??= new(this);

    internal VolumeImport Import => field ??= new(this);

    internal VolumeListing Listing => field ??= new(this);

    internal ObjectMaps Maps => field ??= new(this);

    internal VolumeMetadata Metadata => field ??= new(this);

    internal MirroredVolumes Mirrors => field ??= new(this);

    internal MovedVolumes Moved => field ??= new(this);

    internal VolumeMover Mover => field ??= new(this);

    internal VolumeNamespaces Namespaces => field ??= new(this);

    internal DataObjects Objects => field ??= new(this);

    internal OpenerCalls Openers => field ??= new(this);

    internal VolumePassphrases Passphrases => field ??= new(this);

    internal VolumeRemoval Removal => field ??= new(this);

    /// <summary>Rolls volumes back to their snapshots.</summary>
    internal VolumeRollbacks Rollbacks => field ??= new(this);

    internal VolumeSettings Settings => field ??= new(this);

    internal VolumeTrash Trash => field ??= new(this);

    internal UsageSurvey Usage => field ??= new(this);

    /// <summary>Finds volumes by their identifiers.</summary>
    internal VolumeLookup Lookup => field ??= new(this);

    /// <summary>Draws ids and numbers that tell a volume's namespace.</summary>
    internal VolumeTags Tags => field ??= new(this);

    /// <summary>What differs if this store's identity has only namespaces.</summary>
    internal VolumeTenant Tenant => field ??= new(this);

    /// <summary>Takes volumes away from their namespaces.</summary>
    internal VolumeRelease Release => field ??= new(this);

    /// <summary>The monitors' part in namespaces; null if this store has no way to them.</summary>
    internal ITenantAuthority? TenantAuthority => _authority as ITenantAuthority;
}

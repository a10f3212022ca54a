using System.Diagnostics.CodeAnalysis;
using Storage.Invariants;
using Storage.Volumes;

namespace Storage.Block;

// What is no part of the library has a class for each duty.
public sealed partial class VolumeStore
{
    /// <summary>Attaches volumes to nodes, and detaches them.</summary>
    [Experimental(NoPromise.Id)]
    public VolumeAttacher Attacher => field ??= new(this);

    /// <summary>Makes and lists clones.</summary>
    [Experimental(NoPromise.Id)]
    public VolumeClones Clones => field ??= new(this);

    /// <summary>Makes and reads the containers of encrypted volumes.</summary>
    [Experimental(NoPromise.Id)]
    public LuksContainers Containers => field ??= new(this);

    /// <summary>Copies volumes.</summary>
    [Experimental(NoPromise.Id)]
    public VolumeCopier Copier => field ??= new(this);

    internal VolumeCreation Creation => field ??= new(this);

    /// <summary>Writes a volume, or its changes, to a stream.</summary>
    [Experimental(NoPromise.Id)]
    public VolumeExport Export => field ??= new(this);

    /// <summary>Frees clones from their parents.</summary>
    [Experimental(NoPromise.Id)]
    public CloneFlattener Flattener => field ??= new(this);

    /// <summary>Groups of volumes, and their snapshots.</summary>
    [Experimental(NoPromise.Id)]
    public VolumeGroups Groups => field ??= new(this);

    /// <summary>Fills volumes from streams.</summary>
    [Experimental(NoPromise.Id)]
    public VolumeImport Import => field ??= new(this);

    /// <summary>Lists volumes with their headers.</summary>
    [Experimental(NoPromise.Id)]
    public VolumeListing Listing => field ??= new(this);

    /// <summary>The maps of volumes' objects.</summary>
    [Experimental(NoPromise.Id)]
    public ObjectMaps Maps => field ??= new(this);

    /// <summary>Users' notes about volumes.</summary>
    [Experimental(NoPromise.Id)]
    public VolumeMetadata Metadata => field ??= new(this);

    /// <summary>What mirrors do to volumes.</summary>
    [Experimental(NoPromise.Id)]
    public MirroredVolumes Mirrors => field ??= new(this);

    /// <summary>Follows the old names of moved volumes.</summary>
    [Experimental(NoPromise.Id)]
    public MovedVolumes Moved => field ??= new(this);

    /// <summary>Moves volumes to other pools.</summary>
    [Experimental(NoPromise.Id)]
    public VolumeMover Mover => field ??= new(this);

    /// <summary>Namespaces and their quotas.</summary>
    [Experimental(NoPromise.Id)]
    public VolumeNamespaces Namespaces => field ??= new(this);

    internal DataObjects Objects => field ??= new(this);

    /// <summary>Calls the gateways that have a volume open.</summary>
    [Experimental(NoPromise.Id)]
    public OpenerCalls Openers => field ??= new(this);

    /// <summary>Changes the passphrases of encrypted volumes.</summary>
    [Experimental(NoPromise.Id)]
    public VolumePassphrases Passphrases => field ??= new(this);

    /// <summary>Removes volumes for good.</summary>
    [Experimental(NoPromise.Id)]
    public VolumeRemoval Removal => field ??= new(this);

    /// <summary>Rolls volumes back to their snapshots.</summary>
    [Experimental(NoPromise.Id)]
    public VolumeRollbacks Rollbacks => field ??= new(this);

    /// <summary>Limits, guarantees and caches of volumes.</summary>
    [Experimental(NoPromise.Id)]
    public VolumeSettings Settings => field ??= new(this);

    /// <summary>The records of iSCSI and NVMe targets.</summary>
    [Experimental(NoPromise.Id)]
    public VolumeTargets Targets => field ??= new(this);

    /// <summary>The trash.</summary>
    [Experimental(NoPromise.Id)]
    public VolumeTrash Trash => field ??= new(this);

    /// <summary>Measures the space that volumes take.</summary>
    [Experimental(NoPromise.Id)]
    public UsageSurvey Usage => field ??= new(this);

    /// <summary>Finds volumes by their identifiers.</summary>
    [Experimental(NoPromise.Id)]
    public VolumeLookup Lookup => field ??= new(this);

    /// <summary>Draws ids and numbers that tell a volume's namespace.</summary>
    internal VolumeTags Tags => field ??= new(this);

    /// <summary>What differs if this store's identity has only namespaces.</summary>
    [Experimental(NoPromise.Id)]
    public VolumeTenant Tenant => field ??= new(this);

    /// <summary>Takes volumes away from their namespaces.</summary>
    internal VolumeRelease Release => field ??= new(this);

    /// <summary>The monitors' part in namespaces; null if this store has no way to them.</summary>
    internal ITenantAuthority? TenantAuthority => _authority as ITenantAuthority;

    /// <summary>In which tiers volumes and namespaces want their data to lie.</summary>
    [Experimental(NoPromise.Id)]
    public VolumeWishes Wishes => field ??= new(this);

    /// <summary>The monitors' part in wishes; null if this store has no way to them.</summary>
    internal IWishAuthority? WishAuthority => _authority as IWishAuthority;
}

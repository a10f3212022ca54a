using Storage.ObjectStore.Device;

namespace Storage.ObjectStore;

/// <summary>A store that tells how its devices answer. Called on the store's loop.</summary>
public interface IWatchedStore
{
    /// <summary>One meter for each device. The list never changes.</summary>
    IReadOnlyList<DeviceMeter> Devices { get; }

    /// <summary>Counts the reads that fail.</summary>
    ReadFaults ReadFaults { get; }

    /// <summary>Gives each idle device a small request, so that a sick one is found before a client meets it. To be
    /// called every few seconds.</summary>
    /// <param name="thorough">Also read where no cache helps: the disk is to prove that it is sound again.</param>
    void Probe(bool thorough);
}

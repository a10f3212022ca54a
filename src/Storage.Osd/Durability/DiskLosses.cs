using Storage.Cluster;
using Storage.Messaging;
using Storage.ObjectStore;
using Storage.Wire;

namespace Storage.Osd;

/// <summary>
/// Finds out between an OSD's start and its first service whether its disk has lost writes that it had confirmed. The
/// store's journal and the cluster's maps give the evidence. A finding is stored in the same transaction as the map
/// that proves it, because a disk that has caught up with the maps no longer looks old.
/// </summary>
/// <param name="store">The OSD's.</param>
/// <param name="holder">The object of the meta collection that keeps the findings.</param>
/// <param name="instance">This process.</param>
internal sealed class DiskLosses(IObjectStore store, ObjectId holder, ulong instance)
{
    private const byte FormatVersion = 1;
    private const string Attribute = "losses";

    // Stands for the epoch in which the OSD will be up again.
    private static readonly Epoch s_nextLife = new(uint.MaxValue);

    private JournalDamage _noted;
    private (OsdId Osd, Epoch Epoch, ulong Transactions)? _start;
    private bool _isChanged;

    /// <summary>What peering has to know.</summary>
    public DiskTrust Trust { get; private set; }

    /// <summary>The loss after which the disk's data has not been compared with the other copies yet.</summary>
    public DiskLoss Unchecked { get; private set; }

    /// <summary>How many losses this disk remembers.</summary>
    public uint Count { get; private set; }

    /// <summary>Reads the earlier findings, and adds those of the store's mounts since.</summary>
    /// <param name="self">This OSD.</param>
    /// <param name="newest">The newest map on the disk; none if the OSD was never up with this disk.</param>
    public void Load(OsdId self, Epoch newest)
    {
        _start = newest == Epoch.None ? null : (self, newest, store.DurableTransactions);
        if (store.TryGetAttribute(CollectionId.Meta, holder, Attribute, out ReadOnlyMemory<byte> value))
        {
            var reader = new WireReader(value.Span);
            reader.ReadVersion(FormatVersion, "record of a disk's losses");
            _noted = new JournalDamage(reader.ReadUInt64(), reader.ReadUInt64(), reader.ReadUInt64());
            (Trust, Unchecked, Count) = (
                DiskTrust.Decode(ref reader),
                (DiskLoss)reader.ReadByte(),
                reader.ReadUInt32()
            );
        }

        JournalDamage found = store.JournalDamage;
        if (found.TornAt > _noted.TornAt)
        {
            Doubt();
        }

        if (found.RottenAt > _noted.RottenAt)
        {
            Note(DiskLoss.JournalData);
        }

        if (found.CutAt > _noted.CutAt)
        {
            Note(DiskLoss.JournalCut);
        }

        _noted = found;
    }

    /// <summary>Compares a new map with the disk as it was at the start.</summary>
    /// <param name="transaction">Stores the map.</param>
    /// <param name="map">The map.</param>
    public void OnMap(Transaction transaction, ClusterMap map)
    {
        if (_start is { } start && map.FindOsd(start.Osd) is { } life && life.UpFrom > start.Epoch)
        {
            // An OSD asks for up_thru only when its disk has the map that shows it up. Without up_thru, a life that
            // the disk does not know may just have ended before that map was stored.
            bool isForgotten = life.Instance != instance;
            if (life.ConfirmedTransactions > start.Transactions || (isForgotten && life.UpThru >= life.UpFrom))
            {
                Note(DiskLoss.OlderState);
            }
            else if (isForgotten)
            {
                Doubt();
            }
        }

        Persist(transaction);
    }

    /// <summary>The OSD is up. Its disk can vouch for the intervals that begin from now on.</summary>
    public void OnUp(Transaction transaction, Epoch upFrom)
    {
        _start = null;
        var trust = new DiskTrust(Limit(Trust.DoubtedBefore), Limit(Trust.LostBefore));
        _isChanged |= trust != Trust;
        Trust = trust;
        Persist(transaction);

        Epoch Limit(Epoch before) => before < upFrom ? before : upFrom;
    }

    /// <summary>All data of the disk has been compared with the other copies.</summary>
    public void OnChecked(Transaction transaction)
    {
        (Unchecked, _isChanged) = (DiskLoss.None, true);
        Persist(transaction);
    }

    private void Doubt() => (Trust, _isChanged) = (Trust with { DoubtedBefore = s_nextLife }, true);

    private void Note(DiskLoss loss)
    {
        Count += Unchecked == DiskLoss.None ? 1u : 0;
        Unchecked = loss > Unchecked ? loss : Unchecked;
        Trust = loss == DiskLoss.JournalData ? Trust : Trust with { LostBefore = s_nextLife };
        _isChanged = true;
    }

    private void Persist(Transaction transaction)
    {
        if (!_isChanged)
        {
            return;
        }

        _isChanged = false;
        var writer = new WireWriter();
        writer.WriteByte(FormatVersion);
        writer.WriteUInt64(_noted.TornAt);
        writer.WriteUInt64(_noted.RottenAt);
        writer.WriteUInt64(_noted.CutAt);
        Trust.Encode(writer);
        writer.WriteByte((byte)Unchecked);
        writer.WriteUInt32(Count);
        transaction.SetAttribute(CollectionId.Meta, holder, Attribute, writer.ToArray());
    }
}

using Storage.Cluster;
using Storage.Messaging;
using Storage.ObjectStore;
using Storage.Osd;
using Storage.Osd.Protocol;
using Storage.Simulation.Clusters;
using Storage.Simulation.Running;
using Storage.Simulation.Tracing;

namespace Storage.Simulation.Checking;

/// <summary>No receipt that is not true: chains have no gap, no damage outlives a comparison of everything, and no PG
/// is called verified by a receipt that is older than a copy, an undone write or a tier's move on one of its members.
/// </summary>
internal sealed class ReceiptWatch(SimulatedCluster cluster)
{
    private readonly Dictionary<(PgId Group, Epoch Epoch, long Number), TimeSpan> _firstSeen = [];
    private readonly Dictionary<(OsdId Osd, PgId Group), TimeSpan> _copied = [];
    private readonly Dictionary<(OsdId Osd, PgId Group, Epoch Interval), (TimeSpan At, string Name)> _moved = [];
    private readonly Dictionary<(OsdId Osd, string Name), TimeSpan> _damaged = [];

    // When each primary was last seen without a scrub: the next one begins later.
    private readonly Dictionary<(OsdId Osd, PgId Group), (Epoch Epoch, long Number, TimeSpan At)> _idle = [];

    public void OnDamaged(OsdId osd, string name) => _damaged[(osd, name)] = cluster.Loop.Now;

    /// <summary>The copies that an OSD had taken have left the cluster with its disk.</summary>
    public void OnDiskReplaced(OsdId osd)
    {
        foreach ((OsdId, PgId) copy in _copied.Keys.Where(copy => copy.Osd == osd).ToArray())
        {
            cluster.Coverage.Exempts(Exemption.ReceiptOfReplacedDisk);
            _copied.Remove(copy);
        }
    }

    public void OnPushReply(OsdId osd, ReadOnlySpan<byte> body)
    {
        if (PeerClaims.ObjectTaken(body) is not null)
        {
            _copied[(osd, GroupHeader.Of(body).Group)] = cluster.Loop.Now;
        }
    }

    /// <summary>Notes the bytes that a transaction has moved: into a copy that arrives from another tier, or into an
    /// object from where its PG had put them aside.</summary>
    public void OnApplied(OsdNode osd, Transaction transaction)
    {
        foreach (ref readonly TransactionStep step in transaction.Steps)
        {
            bool moves = step.Code switch
            {
                TransactionCode.Move or TransactionCode.CloneRange => !StoredGroups.IsContent(step.Object!)
                    && StoredGroups.IsContent(step.Destination!),
                TransactionCode.Write => cluster.Tiers is not null
                    && StoredGroups.StayOf(osd.Store!.Inner, step.Collection, step.Object!)
                        is { Record.IsArriving: true },
                _ => false,
            };

            // After a split, an object may still lie in the collection of its PG's parent.
            if (
                moves
                && osd.Map?.FindPool(step.Collection.Group.Pool) is { PgCount: > 0 } pool
                && osd.FindGroup(ClusterMap.GroupOf(pool, (step.Destination ?? step.Object)!.Hash)) is { } group
            )
            {
                _moved[(osd.Id, group.Id, group.Interval)] = (
                    cluster.Loop.Now,
                    (step.Destination ?? step.Object)!.Name
                );
            }
        }
    }

    public void Check()
    {
        foreach (OsdNode osd in cluster.Osds)
        {
            foreach (PgId id in cluster.Groups.In(osd.Map))
            {
                if (osd.FindGroup(id) is { IsActive: true, Receipts: [.., var last] } group)
                {
                    Check(osd, group, last);
                }
            }
        }
    }

    private void Check(OsdNode osd, GroupView group, Receipt last)
    {
        if (_firstSeen.TryAdd((last.Group, last.Epoch, last.Number), cluster.Loop.Now))
        {
            cluster.Coverage.Count("receipt." + last.Cause);
            CheckNew(osd, group, last);
        }

        if (!group.IsScrubbing)
        {
            _idle[(osd.Id, group.Id)] = (last.Epoch, last.Number, cluster.Loop.Now);
        }

        foreach (OsdId member in group.Acting)
        {
            if (
                _copied.GetValueOrDefault((member, group.Id)) > _firstSeen[(last.Group, last.Epoch, last.Number)]
                && cluster.Osds[member.Value].FindGroup(group.Id)?.Interval == group.Interval
                && group.Proof.State == ProofState.Verified
            )
            {
                throw Untrue(osd, last, $"{member} has taken a copy since");
            }

            if (
                _moved.TryGetValue((member, group.Id, group.Interval), out var moved)
                && moved.At > _firstSeen[(last.Group, last.Epoch, last.Number)]
                && group.Proof.State == ProofState.Verified
            )
            {
                throw Untrue(osd, last, $"bytes of {moved.Name} have moved on {member} since");
            }
        }
    }

    private void CheckNew(OsdNode osd, GroupView group, Receipt last)
    {
        if (group.Receipts is not [.., var before, _])
        {
            return;
        }

        if (!last.Follows(before))
        {
            throw Untrue(osd, last, $"the one before is '{before.Text}'");
        }

        if (
            last.Since == before.Since
            || last.Epoch < group.Interval
            || !_idle.TryGetValue((osd.Id, group.Id), out var idle)
            || (idle.Epoch, idle.Number) != (before.Epoch, before.Number)
        )
        {
            return;
        }

        foreach (((OsdId holder, string name), TimeSpan at) in _damaged)
        {
            if (at < idle.At && last.Copies.Contains(holder) && HasDamage(cluster.Osds[holder.Value], name, group.Id))
            {
                throw Untrue(osd, last, $"{name} was damaged on {holder} before the comparison, and still is");
            }
        }
    }

    // The collection also holds what no receipt speaks of: undo objects, and objects that a split has yet to move.
    private static bool HasDamage(OsdNode holder, string name, PgId group) =>
        holder.Disk.HasDamage(name, new CollectionId(group))
        && holder
            .ListObjects(id => id.Name == name && StoredGroups.IsContent(id))
            .Exists(copy =>
                holder.Map?.FindPool(group.Pool) is { } pool
                && ClusterMap.GroupOf(pool, copy.Object.Hash) == group
                && !holder.Store!.Inner.TryHash(copy.Collection, copy.Object, out _)
            );

    private static SimulationFailedException Untrue(OsdNode osd, Receipt receipt, string why) =>
        new($"{osd.Name} shows the receipt '{receipt.Text}', and {why}");
}

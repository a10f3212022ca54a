using System.Globalization;
using Storage.Cluster;
using Storage.Messaging;
using Storage.ObjectStore;
using Storage.Osd;
using Storage.Osd.Protocol;
using Storage.Simulation.Clusters;
using Storage.Simulation.Running;
using Storage.Simulation.Tracing;

namespace Storage.Simulation.Checking;

/// <summary>
/// Follows clients' operations through one OSD. What a client is told must be durable on all members, and nobody may
/// answer an operation that reached him after another primary had taken over.
/// </summary>
internal sealed class OsdMessageWatch(SimulatedCluster cluster, OsdNode node) : IMessageWatch
{
    private readonly Dictionary<(ulong Client, ulong Sequence, ushort Attempt), Arrival> _arrivals = [];

    private readonly PeerPromiseWatch _promises = new(cluster, node);
    private readonly CopyLimitWatch _copies = new(node);
    private readonly RepairWatch _repairs = new(node);

    // A message under way in the process, and what the copy was before it.
    private (PgId Group, Epoch Sent, CopyState Was)? _outdated;

    private readonly record struct Arrival(
        long Pool,
        uint Hash,
        Epoch MapEpoch,
        Epoch NewestElsewhere,
        OsdId Elsewhere,
        bool IsWrite,
        bool IsFenced,
        TimeSpan At
    );

    private readonly record struct CopyState(
        Epoch Interval,
        PgVersion LastUpdate,
        PgVersion LogTail,
        PgVersion CommittedTo,
        Epoch Started,
        bool IsActive,
        TimeSpan LeaseUntil,
        TimeSpan PromisedUntil,
        int Missing,
        long Changes,
        long Heard
    );

    public void OnReceiving(PeerIdentity peer, in Message message)
    {
        _copies.OnReceiving(in message);
        _outdated = null;
        if (message.Type > OsdMessageType.InfoRequest && message.Type < OsdMessageType.Remove)
        {
            GroupHeader header = GroupHeader.Of(message.Body);
            if (node.FindGroup(header.Group) is { } copy && (header.Interval < copy.Interval || IsOver(peer)))
            {
                _outdated = (header.Group, header.Interval, StateOf(copy));
            }

            return;
        }

        if (message.Type != MessageType.Operation || peer.Kind != EntityKind.Client)
        {
            return;
        }

        OperationRequest request = OperationRequest.Decode(message.Body);
        PgId? id = GroupOf(request.Pool, request.Hash);
        Epoch newest = Epoch.None;
        OsdId elsewhere = OsdId.None;
        foreach (OsdNode other in cluster.Osds)
        {
            if (
                other != node
                && id is { } known
                && other.FindGroup(known) is { IsActive: true } group
                && group.HasEnough
                && group.Interval > newest
            )
            {
                newest = group.Interval;
                elsewhere = other.Id;
            }
        }

        _arrivals[(peer.Id, request.Id.Sequence, request.Attempt)] = new Arrival(
            request.Pool,
            request.Hash,
            request.MapEpoch,
            newest,
            elsewhere,
            (request.Flags & OperationFlags.Write) != 0,
            IsFenced(peer.Id) || (request.LockOwner != 0 && IsFenced(request.LockOwner)),
            node.Loop!.Now
        );
    }

    // What a message of an interval, or of a life, that is over brings has to be forgotten: whoever sent it did not
    // know what came since.
    public void OnReceived(PeerIdentity peer, MessageType type)
    {
        if (_outdated is not { } outdated || node.FindGroup(outdated.Group) is not { } copy)
        {
            return;
        }

        cluster.Coverage.Count("check.outdated_message");
        CopyState now = StateOf(copy);
        if (now.Interval == outdated.Was.Interval && now != outdated.Was)
        {
            throw new SimulationFailedException(
                $"{node.Name}, in interval {now.Interval} of pg {outdated.Group}, does what "
                    + $"{Tracing.MessageNames.Of(type)} of interval {outdated.Sent} from {peer} says, or a life of "
                    + $"the sender that is over: it was {outdated.Was} and is {now}"
            );
        }
    }

    // Whether a sender's life has ended by the map that the receiver has.
    private bool IsOver(PeerIdentity sender) =>
        sender.Kind == EntityKind.Osd
        && node.Map?.FindOsd(new OsdId((int)sender.Id)) is var record
        && (record is not { IsUp: true } || record.Instance != sender.Instance);

    private CopyState StateOf(GroupView copy) =>
        new(
            copy.Interval,
            copy.Info.LastUpdate,
            copy.Info.LogTail,
            copy.CommittedTo,
            copy.Info.LastEpochStarted,
            copy.IsActive || copy.IsReplicaActive,
            copy.LeaseUntil,
            copy.LeasePromisedUntil,
            copy.Missing.Count,
            node.Store!.Inner.ChangesOf(new CollectionId(copy.Id)),
            copy.Heard
        );

    public void OnSending(PeerIdentity peer, MessageType type, ReadOnlySpan<byte> body)
    {
        _copies.OnSending(type, body);
        _repairs.OnSending(type, body);
        if (type == OsdMessageType.Remove)
        {
            PgId removed = GroupHeader.Of(body).Group;
            if (CleanCheck.WhyStrayIsNeeded(cluster, node, removed) is { } why)
            {
                throw new SimulationFailedException(
                    $"{node.Name} has {peer} remove its copy of pg {removed}, and {why}"
                );
            }
        }

        if (type == OsdMessageType.InfoReply || type == OsdMessageType.Notify)
        {
            CheckTold(peer, type, body);
        }

        if (type == OsdMessageType.PushReply)
        {
            cluster.Receipts.OnPushReply(node.Id, body);
        }

        if (type == MessageType.OsdStatistics)
        {
            cluster.Health.OnReporting(node);
        }

        _promises.OnSending(peer, type, body);

        if (type != MessageType.OperationReply)
        {
            return;
        }

        OperationReply reply = OperationReply.Decode(body);
        if (
            !_arrivals.Remove((peer.Id, reply.Sequence, reply.Attempt), out Arrival arrival)
            || reply.Result is not (ResultCode.Ok or ResultCode.NotFound or ResultCode.Exists or ResultCode.GuardFailed)
            || GroupOf(arrival.Pool, arrival.Hash) is not { } id
            || node.FindGroup(id) is not { } group
        )
        {
            return;
        }

        // Clients see the tier in a version's upper bits.
        var version = new PgVersion(reply.Version.Epoch, reply.Version.Number & ((1UL << 48) - 1));
        if (arrival.IsFenced)
        {
            throw new SimulationFailedException(
                $"{node.Name} answers {reply.Result} to an operation of {peer}, and had seen that this client, or "
                    + "the owner of its lock, is fenced before it came"
            );
        }

        if (arrival.NewestElsewhere > group.Interval)
        {
            throw new SimulationFailedException(
                $"{node.Name} answers {reply.Result} for pg {id} in interval {group.Interval}, and "
                    + $"{arrival.Elsewhere} was active in {arrival.NewestElsewhere} before the operation came"
            );
        }

        if (
            group.Acting[0] != node.Id
            && !arrival.IsWrite
            && (node.Map!.Stretch is not null || node.Map.Level >= FormatLevel.LocalReads)
        )
        {
            CheckNearRead(group, version);
            return; // a near read: the rest is about primaries
        }

        if (reply.Result == ResultCode.Ok && arrival.IsWrite && !SiteLayout.AreEnough(node.Map!, [.. group.Acting]))
        {
            throw new SimulationFailedException($"{node.Name} acknowledges a write to pg {id} that a site lacks");
        }

        if (cluster.Past.FindOtherPrimary(id, node.Id, arrival.MapEpoch, group.Interval) is { } other)
        {
            throw new SimulationFailedException(
                $"{node.Name} answers {reply.Result} for pg {id} in interval {group.Interval} to an operation that "
                    + $"was sent by map {arrival.MapEpoch}, and {other.Primary} was the primary in "
                    + $"{other.First}-{other.Last}"
            );
        }

        if (reply.Result == ResultCode.Ok && arrival.IsWrite && group.Acting.Length < group.MinSize)
        {
            throw new SimulationFailedException(
                $"{node.Name} acknowledges a write to pg {id} with {group.Acting.Length} members; min_size is "
                    + $"{group.MinSize}"
            );
        }

        if (group.Acting.Length > 1 && group.LeaseUntil < arrival.At)
        {
            throw new SimulationFailedException(
                string.Create(
                    CultureInfo.InvariantCulture,
                    $"{node.Name} answers {reply.Result} for pg {id}, and its lease had ended "
                        + $"{(arrival.At - group.LeaseUntil).TotalSeconds:F3} s before the operation came"
                )
            );
        }

        foreach (OsdId member in group.Acting)
        {
            OsdNode copy = cluster.Osds[member.Value];
            DurableGroup durable = copy.Durable.Of(id);
            if (
                (durable.LastUpdate < version || durable.LastEpochStarted < group.Interval)
                && !cluster.Coverage.Exempts(
                    Exemption.MemberReplaced,
                    copy.WasReplaced && durable.LastEpochStarted < group.Interval
                )
            )
            {
                throw new SimulationFailedException(
                    $"{node.Name} tells {peer} of version {version} in pg {id}, and {copy.Name} has durable "
                        + $"only {durable.LastUpdate}, started {durable.LastEpochStarted} of interval {group.Interval}"
                );
            }
        }
    }

    // What others choose a log by must not vanish with this process.
    private void CheckTold(PeerIdentity peer, MessageType type, ReadOnlySpan<byte> body)
    {
        GroupHeader header = GroupHeader.Of(body);
        if (PeerClaims.CopyOf(type, body) is not { LastUpdate: var told })
        {
            return;
        }

        if (told.Epoch < header.Interval && told > node.Durable.Of(header.Group).LastUpdate)
        {
            throw new SimulationFailedException(
                $"{node.Name} tells {peer} of its log of pg {header.Group} up to {told}, and has durable only "
                    + $"{node.Durable.Of(header.Group).LastUpdate}"
            );
        }
    }

    private bool IsFenced(ulong client) =>
        node.Map is { } map
        && (
            map.Blocklist.ContainsKey(client)
            || (cluster.FencedOwners.TryGetValue(client, out Epoch since) && map.Epoch >= since)
        );

    private PgId? GroupOf(long pool, uint hash) =>
        node.Map?.FindPool(pool) is { } info ? ClusterMap.GroupOf(info, hash) : null;

    private void CheckNearRead(GroupView group, PgVersion shown)
    {
        foreach (OsdId member in group.Acting)
        {
            OsdNode other = cluster.Osds[member.Value];
            if (other.FindGroup(group.Id)?.Interval == group.Interval && other.Durable.Of(group.Id).LastUpdate < shown)
            {
                throw new SimulationFailedException(
                    $"{node.Name} shows {shown} of pg {group.Id} before it is durable on {other.Name}"
                );
            }
        }
    }
}

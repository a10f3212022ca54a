using System.Globalization;
using Storage.Cluster;
using Storage.Messaging;
using Storage.ObjectStore;
using Storage.Osd;
using Storage.Osd.Protocol;
using Storage.Simulation.Clusters;
using Storage.Simulation.Running;

namespace Storage.Simulation.Checking;

/// <summary>
/// Follows what one OSD tells others as they will count on it: a copy or a cursor is confirmed once the disk has it,
/// and a primary that starts an interval has waited until nobody can serve in an earlier one. Harm comes of either only
/// if somebody dies at that very moment.
/// </summary>
internal sealed class PeerPromiseWatch(SimulatedCluster cluster, OsdNode node)
{
    private readonly Dictionary<PgId, Epoch> _activated = [];

    /// <summary>A message is about to leave.</summary>
    /// <exception cref="SimulationFailedException">It says more than it may.</exception>
    public void OnSending(PeerIdentity peer, MessageType type, ReadOnlySpan<byte> body)
    {
        if (type == OsdMessageType.BackfillProgressReply)
        {
            CheckCursor(peer, body);
        }
        else if (type == OsdMessageType.PushReply)
        {
            CheckCopy(peer, body);
        }
        else if (type == OsdMessageType.ListVersions && cluster.Osds.All(osd => osd.ForgotAt == Epoch.None))
        {
            throw new SimulationFailedException($"{node.Name} looks for forgotten writes, and no disk has forgotten");
        }
        else if (type == OsdMessageType.Activate)
        {
            GroupHeader header = GroupHeader.Of(body);
            if (
                _activated.GetValueOrDefault(header.Group) != header.Interval
                && node.FindGroup(header.Group) is { } group
            )
            {
                _activated[header.Group] = header.Interval;
                CheckLeases(header.Group, group);
            }
        }
    }

    private void CheckCursor(PeerIdentity peer, ReadOnlySpan<byte> body)
    {
        PgId group = GroupHeader.Of(body).Group;
        (bool complete, ObjectId? cursor) = PeerClaims.FilledTo(body);
        DurableGroup durable = node.Durable.Of(group);
        if (
            !durable.IsComplete
            && (complete || (cursor is not null && (durable.Cursor is null || durable.Cursor < cursor)))
        )
        {
            throw new SimulationFailedException(
                $"{node.Name} tells {peer} that its copy of pg {group} is filled up to "
                    + $"{(complete ? "its end" : cursor)}, and has durable only {(object?)durable.Cursor ?? "nothing"}"
            );
        }
    }

    private void CheckCopy(PeerIdentity peer, ReadOnlySpan<byte> body)
    {
        PgId group = GroupHeader.Of(body).Group;
        if (
            PeerClaims.ObjectTaken(body) is var (id, version)
            && node.Store!.IsUndurable(node.Locate(new CollectionId(group), id), id)
            && node.VersionOf(new CollectionId(group), id) == version
        )
        {
            throw new SimulationFailedException(
                $"{node.Name} confirms to {peer} that it has {id} of pg {group} at {version}, which its disk does "
                    + "not have yet"
            );
        }
    }

    // Who was primary, and does not know yet that he is none, serves as long as the members of his interval have
    // promised. All of them are waited for, but for what clocks may differ; but not where every such primary is known
    // to be dead or to have seen the end of his interval.
    private void CheckLeases(PgId id, GroupView primary)
    {
        if (
            Array.Find(cluster.Osds, osd =>
                osd.FindGroup(id) is { HasLeaseShare: true } old && old.Interval < primary.Interval
            ) is
            { } reader
        )
        {
            throw new SimulationFailedException(
                $"{node.Name} starts interval {primary.Interval} of pg {id}, and {reader.Name} has a share of "
                    + "an older lease"
            );
        }

        TimeSpan slack = cluster.Scenario.LeaseLength * (2.2 * OsdOptions.LargestClockDrift);
        foreach (PastInterval past in primary.History.Past)
        {
            OsdNode before = cluster.Osds[past.Primary.Value];
            if (
                before == node
                || node.Map!.IsUp(past.Primary)
                || before.FindGroup(id) is not { IsActive: true } served
                || served.Interval > past.Last
            )
            {
                continue;
            }

            if (served.Acting.Length > 1 && served.LeaseUntil > before.Clock.Now)
            {
                throw new SimulationFailedException(
                    $"{node.Name} starts interval {primary.Interval} of pg {id}, and {before.Name} holds a lease in "
                        + $"interval {served.Interval}"
                );
            }

            if (node.Map.Stretch is not null && past.Last < primary.History.LastEpochStarted)
            {
                continue; // these promises were given to a later primary
            }

            foreach (OsdNode member in cluster.Osds)
            {
                if (
                    member != before
                    && (member == node || primary.PeerOf(member.Id) is { HasInfo: true })
                    && member.IsUp
                    && member.FindGroup(id) is { IsReplicaActive: false } copy
                    && copy.Interval == primary.Interval
                    && copy.LeasePromisedUntil > member.Clock.Now + slack
                )
                {
                    throw new SimulationFailedException(
                        string.Create(
                            CultureInfo.InvariantCulture,
                            $"{node.Name} starts interval {primary.Interval} of pg {id} though {before.Name} may "
                                + $"serve in interval {served.Interval}: {member.Name} is bound by its promise for "
                                + $"{(copy.LeasePromisedUntil - member.Clock.Now).TotalSeconds:F3} s yet"
                        )
                    );
                }
            }
        }
    }
}

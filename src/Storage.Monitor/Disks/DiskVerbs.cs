using Storage.Cluster;
using Storage.Crush;
using Storage.Monitor.Admin;
using Storage.Monitor.Core;
using Storage.Rpc.Admin;
using PoolInfo = Storage.Cluster.PoolInfo;

namespace Storage.Monitor.Disks;

/// <summary>Admin requests by which a node says where its OSDs' disks are.</summary>
internal sealed class DiskVerbs(MapLeader leader)
{
    private const int MostOsds = 1000;
    private const int LongestName = 200;

    public void AddTo(AdminVerbs verbs)
    {
        verbs.Change<OsdMoveRequest>("OsdMove", Move);
        verbs.Change<OsdSetDeviceRequest>("OsdSetDevice", SetDevice);
    }

    private static Verdict SetDevice(MapDraft draft, MapChange change, OsdId osd, SharedDevice? device)
    {
        if (draft.FindOsd(osd) is null)
        {
            return change.Refuse(RefusalReason.NotFound, $"{osd} does not exist");
        }

        if (draft.GetConfiguration(SharedDevice.KeyOf(osd)) == device?.Encode())
        {
            return Verdict.NoChange;
        }

        if (draft.Base.Level < FormatLevel.WholeDisks)
        {
            return change.Refuse(
                RefusalReason.NotAllowedNow,
                "older monitors would put two copies on one device: run 'storage upgrade finish' first"
            );
        }

        draft.SetConfiguration(SharedDevice.KeyOf(osd), device?.Encode());
        draft.Log(
            EventLevel.Info,
            draft.Author,
            device is null ? $"{osd} shares no device" : $"{osd} shares the device {device.ShortId} ({device.Name})"
        );
        return Verdict.Drafted;
    }

    private static Verdict Move(MapDraft draft, MapChange change, OsdMoveRequest request, OsdMoveReply reply)
    {
        int[] osds = [.. request.Osds.Distinct()];
        foreach (int osd in osds)
        {
            if (draft.FindOsd(new OsdId(osd)) is null || !draft.Crush.ContainsDevice(osd))
            {
                return change.Refuse(RefusalReason.NotFound, $"osd.{osd} does not exist, or is in no CRUSH bucket");
            }
        }

        string host = request.Location["host"];
        osds = [.. osds.Where(osd => draft.Crush.GetFailureDomain(osd, "host") != host)];
        if (osds.Length == 0)
        {
            return Verdict.NoChange;
        }

        CrushMap next;
        try
        {
            next = Moved(draft.Crush, osds, host, [.. request.Location.Select(step => (step.Key, step.Value))]);
            Sites.StretchLayout.Check(draft, next);
        }
        catch (Exception e) when (e is ArgumentException or CrushFormatException)
        {
            return CrushEdits.Refuse(change, e);
        }

        if (!request.Confirmed && PlacementRoom.Judge(draft, next) is { } cost)
        {
            return change.Refuse(RefusalReason.NotAllowedNow, $"{cost}; confirm (--yes-i-really-mean-it)");
        }

        if (request.CheckOnly)
        {
            return Verdict.NoChange;
        }

        (reply.PgsHeld, reply.PgsCopied) = KeepCopiesInPlace(draft, next, osds);
        draft.SetCrush(next);
        draft.Log(
            EventLevel.Info,
            draft.Author,
            $"{string.Join(", ", osds.Select(osd => $"osd.{osd}"))} moved to host {host}; {reply.PgsCopied} pg copies "
                + "get a new place"
        );
        return Verdict.Drafted;
    }

    private static CrushMap Moved(CrushMap crush, int[] osds, string host, (string Type, string Name)[] location)
    {
        // All disks of a machine are in a new one at the same place. CRUSH does not look at names, so nothing moves.
        if (
            !crush.TryGetItemId(host, out _)
            && crush.Ancestors(osds[0]) is [("host", var former), ..] above
            && crush.TryGetItemId(former, out int bucket)
            && crush.GetBucket(bucket)!.Items.ToArray().Order().SequenceEqual(osds.Order())
            && location.All(step => step.Type == "host" || above.Contains(step))
        )
        {
            return crush.WithRenamedItem(former, host);
        }

        return osds.Aggregate(crush, (map, osd) =>
            map.WithDevice(
                osd,
                CrushPlan.NameOf(new OsdId(osd)),
                map.GetDeviceWeight(osd) / (double)CrushMap.WeightOne,
                null,
                location
            )
        );
    }

    // CRUSH would give the moved OSDs other PGs, and shift PGs between all hosts. Upmap pairs hold every copy where it
    // is, except one of two that are now in the same failure domain.
    private static (uint Held, uint Copied) KeepCopiesInPlace(MapDraft draft, CrushMap next, int[] moved)
    {
        ClusterMap map = draft.Base;
        Dictionary<int, SharedDevice> devices = SharedDevice.AllOf(map);
        uint[] weights = map.GetWeights().ToArray();
        var kept = new Dictionary<int, int>();
        (uint held, uint copied) = (0, 0);
        foreach (PoolInfo pool in map.Pools.Where(pool => draft.Pools.Any(other => other.Id == pool.Id)))
        {
            CopyChooser before = new(pool, map.Crush, weights, devices),
                after = new(pool, next, weights, devices);
            for (uint seed = 0; seed < pool.PgCount; seed++)
            {
                var group = new PgId(pool.Id, seed);
                (OsdId, OsdId)[] known = map.UpmapItems.GetValueOrDefault(group) ?? [];
                int[] holders = before.WithPairs(before.ByCrush(seed), known),
                    byCrush = after.ByCrush(seed);

                // Of two holders in one domain, the one that has kept fewer PGs stays.
                int[] wanted = [.. holders.OrderBy(osd => kept.GetValueOrDefault(osd))];
                (OsdId, OsdId)[] pairs = after.Choose(seed, byCrush, wanted);
                if (!pairs.SequenceEqual(known))
                {
                    draft.SetUpmap(group, pairs);
                }

                int[] placed = after.WithPairs(byCrush, pairs);
                Array.ForEach(placed, osd => kept[osd] = kept.GetValueOrDefault(osd) + 1);
                held += (uint)holders.Intersect(moved).Count();
                copied += (uint)placed.Except(holders).Count();
            }
        }

        return (held, copied);
    }

    private void Move(OsdMoveRequest request, AdminReplyTo reply)
    {
        if (request.Osds.Count is 0 or > MostOsds || !request.Location.ContainsKey("host"))
        {
            throw new RefusedException(
                RefusalReason.InvalidRequest,
                $"a move names 1 to {MostOsds} OSDs, and a location with a host"
            );
        }

        var answer = new OsdMoveReply();
        leader.Request(
            new MapChange(
                (draft, change) => Move(draft, change, request, answer),
                outcome =>
                {
                    answer.Epoch = outcome.Epoch.Value;
                    reply(outcome.Failure, answer);
                }
            )
        );
    }

    private void SetDevice(OsdSetDeviceRequest request, AdminReplyTo reply)
    {
        SharedDevice? device = request.Device switch
        {
            null => null,
            { Name.Length: <= LongestName } given when Guid.TryParse(given.Id, out Guid id) => new SharedDevice(
                id,
                given.Fast,
                string.Concat(given.Name.Where(letter => !char.IsControl(letter)))
            ),
            _ => throw new RefusedException(
                RefusalReason.InvalidRequest,
                $"a device has a UUID as its id, and a name of at most {LongestName} characters"
            ),
        };
        leader.Change((draft, change) => SetDevice(draft, change, new OsdId(request.Osd), device), reply);
    }
}

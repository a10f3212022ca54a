using Storage.Cluster;
using Storage.Crush;
using Storage.Monitor.Core;
using Storage.Rpc.Admin;

namespace Storage.Monitor.Admin;

/// <summary>The admin methods that replace and edit the CRUSH map.</summary>
internal sealed class CrushVerbs(MapLeader leader)
{
    /// <summary>Adds the methods.</summary>
    public void AddTo(AdminVerbs verbs)
    {
        verbs.Change<CrushSetRequest>("CrushSet", SetCrush);
        verbs.Change<CrushEditRequest>("CrushEdit", EditCrush);
    }

    private void SetCrush(CrushSetRequest request, AdminReplyTo reply)
    {
        leader.Change(
            (draft, change) =>
            {
                if (request.ExpectedEpoch != 0 && draft.Base.Epoch.Value != request.ExpectedEpoch)
                {
                    return change.Refuse(
                        RefusalReason.MapChanged,
                        $"the map is at epoch {draft.Base.Epoch}, not {request.ExpectedEpoch}: export it again"
                    );
                }

                return CrushEdits.Draft(
                    draft,
                    change,
                    _ =>
                    {
                        CrushMap next = CrushMap.CompileText(request.Text);
                        return draft.PoolsInUse.FirstOrDefault(pool => next.GetRule(pool.RuleId) is null) is { } orphan
                            ? throw new ArgumentException(
                                $"pool '{orphan.Name}' uses rule {orphan.RuleId}, which the new map lacks"
                            )
                            : next;
                    },
                    request.Confirmed
                );
            },
            reply
        );
    }

    private void EditCrush(CrushEditRequest request, AdminReplyTo reply)
    {
        string what = "";
        leader.Change(
            (draft, change) =>
            {
                if (
                    request.EditCase == CrushEditRequest.EditOneofCase.SetClass
                    && request.SetClass.Osds.FirstOrDefault(osd => draft.FindOsd(new OsdId(osd)) is null, -1)
                        is >= 0
                            and int missing
                )
                {
                    return change.Refuse(RefusalReason.NotFound, $"osd.{missing} does not exist");
                }

                if (
                    request.EditCase == CrushEditRequest.EditOneofCase.RemoveRule
                    && draft.PoolsInUse.FirstOrDefault(pool => pool.RuleId == draft.Crush.FindRule(request.RemoveRule))
                        is { } user
                )
                {
                    return change.Refuse(
                        RefusalReason.NotAllowedNow,
                        $"pool '{user.Name}' uses rule '{request.RemoveRule}': give it another one first"
                    );
                }

                if (
                    request.EditCase == CrushEditRequest.EditOneofCase.Rename
                    && draft.Crush.TryGetItemId(request.Rename.Name, out int renamed)
                    && renamed >= 0
                )
                {
                    return change.Refuse(RefusalReason.InvalidRequest, "OSDs keep their names");
                }

                string added = request.EditCase switch
                {
                    CrushEditRequest.EditOneofCase.Rename => request.Rename.NewName,
                    CrushEditRequest.EditOneofCase.AddBucket => request.AddBucket.Name,
                    _ => "",
                };
                if (added.StartsWith("osd.", StringComparison.Ordinal))
                {
                    return change.Refuse(
                        RefusalReason.InvalidRequest,
                        $"'{added}' is the name of an OSD, not of a bucket"
                    );
                }

                Verdict verdict = CrushEdits.Draft(
                    draft,
                    change,
                    crush => Edited(crush, request, out what),
                    request.Confirmed
                );
                if (verdict == Verdict.Drafted)
                {
                    draft.Log(EventLevel.Info, draft.Author, "CRUSH map: " + what);
                }

                return verdict;
            },
            reply,
            () => what
        );
    }

    private static CrushMap Edited(CrushMap crush, CrushEditRequest request, out string what)
    {
        switch (request.EditCase)
        {
            case CrushEditRequest.EditOneofCase.AddBucket:
                what = $"{request.AddBucket.Type} {request.AddBucket.Name} added";
                (string Type, string Name)[] place = Location(request.AddBucket.Location);
                RequireRoot(crush, place);
                return crush.WithBucket(request.AddBucket.Name, request.AddBucket.Type, place);
            case CrushEditRequest.EditOneofCase.Move:
                return Moved(crush, request.Move, out what);
            case CrushEditRequest.EditOneofCase.RemoveItem:
                what = $"{request.RemoveItem} removed";
                return crush.WithoutItem(request.RemoveItem);
            case CrushEditRequest.EditOneofCase.SetClass:
                string? name = request.SetClass.DeviceClass.Length > 0 ? request.SetClass.DeviceClass : null;
                what =
                    $"class of {string.Join(", ", request.SetClass.Osds.Select(osd => $"osd.{osd}"))} is "
                    + $"{name ?? "none"}";
                return request.SetClass.Osds.Aggregate(crush, (map, osd) => map.WithDeviceClass(osd, name));
            case CrushEditRequest.EditOneofCase.Rename:
                what = $"{request.Rename.Name} renamed {request.Rename.NewName}";
                return crush.WithRenamedItem(request.Rename.Name, request.Rename.NewName);
            case CrushEditRequest.EditOneofCase.CreateRule:
                CrushRuleCreate rule = request.CreateRule;
                what = $"rule {rule.Name} created";
                return crush.WithReplicatedRule(
                    rule.Name,
                    rule.Root,
                    rule.FailureDomain,
                    rule.DeviceClass.Length > 0 ? rule.DeviceClass : null
                );
            case CrushEditRequest.EditOneofCase.RemoveRule:
                what = $"rule {request.RemoveRule} removed";
                return crush.WithoutRule(request.RemoveRule);
            default:
                throw new ArgumentException("the request names no edit");
        }
    }

    private static CrushMap Moved(CrushMap crush, CrushMove move, out string what)
    {
        (string Type, string Name)[] location = Location(move.Location);
        what = $"{move.Name} moved to {string.Join(' ', location.Select(above => $"{above.Type}={above.Name}"))}";
        if (location.Length == 0)
        {
            throw new ArgumentException(
                $"where shall '{move.Name}' go? Name the buckets above it, as in root=default rack=r1"
            );
        }

        if (!crush.TryGetItemId(move.Name, out int item))
        {
            throw new ArgumentException($"there is no '{move.Name}' in the CRUSH map");
        }

        RequireRoot(crush, location);
        if (!Array.Exists(location, above => crush.TryGetItemId(above.Name, out _)))
        {
            throw new ArgumentException(
                $"there is none of {string.Join(", ", location.Select(above => $"{above.Type}={above.Name}"))}; add "
                    + "it first (crush add-bucket)"
            );
        }

        return item < 0
            ? crush.WithMovedBucket(move.Name, location)
            : crush.WithDevice(
                item,
                move.Name,
                crush.ContainsDevice(item) ? crush.GetDeviceWeight(item) / (double)CrushMap.WeightOne : 1,
                null,
                location
            );
    }

    // A bucket that comes into being below a known one takes data as before; a root of its own takes none, and a typing
    // error would empty the item.
    private static void RequireRoot(CrushMap crush, (string Type, string Name)[] location)
    {
        if (
            location.FirstOrDefault(above => above.Type == "root" && !crush.TryGetItemId(above.Name, out _)) is
            { Name: { } root }
        )
        {
            throw new ArgumentException($"there is no root '{root}'; add it first (crush add-bucket {root} root)");
        }
    }

    private static (string Type, string Name)[] Location(IEnumerable<KeyValuePair<string, string>> entries) =>
        [.. entries.Select(entry => (entry.Key, entry.Value))];
}

using Google.Protobuf;
using Storage.Cluster;
using Storage.Messaging;
using Storage.Monitor.Admin;
using Storage.Rpc.Admin;

namespace Storage.Monitor.Orders;

/// <summary>The methods of the admin API that OSDs carry out, and that are about no PG.</summary>
internal sealed class OsdOrderVerbs(MonitorContext context, OsdRequests requests)
{
    // An OSD of a newer release may send more fields.
    private static readonly JsonParser s_metrics = new(JsonParser.Settings.Default.WithIgnoreUnknownFields(true));

    public void AddTo(AdminVerbs verbs)
    {
        verbs.Order<OsdIdsRequest>("OsdClearErrors", ClearErrors);
        verbs.Order<OsdIdsRequest>("OsdIdentify", Identify);
        verbs.Query<SlowOpsRequest>("SlowOps", ListSlowOperations);
        verbs.Query<OsdIdsRequest>("OsdMetrics", ListMetrics);
    }

    private void ClearErrors(OsdIdsRequest request, AdminReplyTo reply)
    {
        if (request.Osds.Count == 0)
        {
            throw new RefusedException(RefusalReason.InvalidRequest, "no OSD is named");
        }

        var result = new OsdIdsReply { Epoch = context.State.Epoch.Value };
        OrderEach(
            request.Osds,
            PgCommand.ClearErrors,
            (osd, _) => result.Changed.Add(osd),
            refusals => reply(refusals.Count == 0 ? Refusal.None : refusals[^1], result)
        );
    }

    private void Identify(OsdIdsRequest request, AdminReplyTo reply)
    {
        const int Seconds = 60;
        var osd = new OsdId(
            request.Osds is [>= 0 and var one]
                ? one
                : throw new RefusedException(RefusalReason.InvalidRequest, "name one OSD")
        );
        requests.Order(osd, default, PgCommand.Identify, Seconds, (refusal, device) =>
        {
            var result = new OsdIdsReply { Epoch = context.State.Epoch.Value };
            if (
                context.Map!.FindOsd(osd) is { } silent
                && (refusal.Reason == RefusalReason.Unavailable || (refusal != Refusal.None && !silent.IsUp))
            )
            {
                (refusal, result.Message) = IdentifySilent(context.Leader, silent);
            }
            else
            {
                result.Changed.Add(osd.Value);
                string place = context.Leader.Domains.HostOf(osd) is { } host ? $" on {host}" : "";
                result.Message = $"{osd}{place} is {device}; its activity light blinks once a second for a minute";
            }

            reply(refusal, result);
        });
    }

    /// <summary>Names the disk of an OSD that cannot be asked.</summary>
    internal static (Refusal Refusal, string Text) IdentifySilent(Core.MapLeader leader, Cluster.OsdInfo osd)
    {
        string state = $"{osd.Id} {(osd.IsUp ? "does not answer" : "is down")}",
            host = leader.Domains.HostOf(osd.Id) ?? "its host";
        return leader.KnownDisks.Describe(osd) is { } disk
            ? (
                Refusal.None,
                $"{state}, so its light cannot blink. Its disk in {host} was last known as {disk}. A device's name can "
                    + "change at a boot"
                    + (
                        // The model and the serial number stand in parentheses.
                        disk.Contains('(', StringComparison.Ordinal)
                            ? ", so go by the serial number"
                            : $", and no serial number is known: 'storage disk ls' on {host} lists its disks as they "
                                + "are now"
                    )
            )
            : (
                new Refusal(
                    RefusalReason.NotAllowedNow,
                    $"{state}, and the monitors have no record of its disk. Run 'storage disk ls' on {host}, which "
                        + "names the disks that can still be read"
                ),
                ""
            );
    }

    private void ListSlowOperations(SlowOpsRequest request, AdminReplyTo reply)
    {
        var all = new SlowOpsReply();
        OrderEach(
            context.Map!.Osds.Where(osd => osd.IsUp).Select(osd => osd.Id.Value),
            PgCommand.ListOperations,
            (_, json) =>
            {
                SlowOpsReply more = s_metrics.Parse<SlowOpsReply>(json);
                all.Total += more.Total;
                foreach (SlowOperation operation in more.Operations)
                {
                    operation.Disks.Add(
                        operation.WaitsFor.Select(osd => context.Leader.Statistics.Of(new OsdId(osd))?.Device ?? "")
                    );
                    all.Operations.Add(operation);
                }
            },
            refusals =>
            {
                all.Failures.Add(refusals.Select(refusal => refusal.Message));
                reply(Refusal.None, all);
            },
            (int)Math.Min(request.OlderThanMs, int.MaxValue)
        );
    }

    private void ListMetrics(OsdIdsRequest request, AdminReplyTo reply)
    {
        IEnumerable<int> osds =
            request.Osds.Count > 0
                ? request.Osds
                : context.Map!.Osds.Where(osd => osd.IsUp).Select(osd => osd.Id.Value);
        var result = new OsdMetricsReply();
        var answers = new SortedDictionary<int, OsdMetrics>();

        // From the reports, because an OSD whose disk hangs is down and cannot be asked.
        result.Devices.Add(
            from osd in context.Map!.Osds
            where request.Osds.Count == 0 || request.Osds.Contains(osd.Id.Value)
            from device in OsdDiskReplies.DevicesOf(context.Leader.Statistics, osd.Id, context.Loop.Now)
            select device
        );
        OrderEach(
            osds,
            PgCommand.ListMetrics,
            (osd, json) =>
                answers.Add(osd, new OsdMetrics { Osd = osd, Metrics = s_metrics.Parse<DaemonMetrics>(json) }),
            refusals =>
            {
                result.Osds.Add(answers.Values);
                result.Failures.Add(refusals.Select(refusal => refusal.Message));
                bool tellsWhy = result.Devices.Any(device => context.Map.IsSick(new OsdId(device.Osd)));
                reply(result.Osds.Count == 0 && !tellsWhy && refusals.Count > 0 ? refusals[^1] : Refusal.None, result);
            }
        );
    }

    /// <summary>Gives an order to several OSDs.</summary>
    /// <param name="osds">The OSDs; one that is named twice gets the order once.</param>
    /// <param name="command">The order.</param>
    /// <param name="done">Called for each OSD that has carried it out, with its answer.</param>
    /// <param name="ended">Called once at the end, with the refusals of the other OSDs.</param>
    /// <param name="argument">The order's argument.</param>
    private void OrderEach(
        IEnumerable<int> osds,
        PgCommand command,
        Action<int, string> done,
        Action<List<Refusal>> ended,
        int argument = 0
    )
    {
        int[] all = [.. osds.Distinct()];
        var refusals = new List<Refusal>();
        int open = all.Length;
        if (open == 0)
        {
            ended(refusals);
        }

        foreach (int osd in all)
        {
            requests.Order(new OsdId(osd), default, command, argument, (refusal, text) =>
            {
                try
                {
                    if (refusal.IsNone)
                    {
                        done(osd, text);
                    }
                    else
                    {
                        refusals.Add(refusal);
                    }
                }
                catch (Exception e) when (e is InvalidJsonException or InvalidProtocolBufferException)
                {
                    refusals.Add(new Refusal(RefusalReason.NotAllowedNow, $"the answer of osd.{osd} is malformed"));
                }

                if (--open == 0)
                {
                    ended(refusals);
                }
            });
        }
    }
}

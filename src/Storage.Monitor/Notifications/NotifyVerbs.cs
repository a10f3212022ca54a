using Storage.Cluster;
using Storage.Coding;
using Storage.Monitor.Admin;
using Storage.Monitor.Core;
using Storage.Rpc.Admin;

namespace Storage.Monitor.Notifications;

/// <summary>The admin methods that add, list, try and remove receivers.</summary>
internal sealed class NotifyVerbs(MapLeader leader, MapState state, Func<DeliveryHealth> deliveries)
{
    private const int MostReceivers = 20;
    private const int NoticesListed = 50;

    /// <summary>Adds the methods.</summary>
    public void AddTo(AdminVerbs verbs)
    {
        verbs.Change<NotifyAddRequest>("NotifyAdd", Add);
        verbs.Change<NotifyNameRequest>("NotifyRemove", Remove);
        verbs.Query<NotifyListRequest>("NotifyList", _ => List());

        // The monitor that was called sends the message, once the leader has agreed.
        verbs.Query<NotifyNameRequest>("NotifyTest", request =>
            new Outbox(state.Records).Find(request.Name) is null
                ? throw new RefusedException(RefusalReason.NotFound, Unknown(request.Name, state.Records))
                : new ChangeReply { Epoch = state.Epoch.Value }
        );
    }

    private static string Unknown(string name, MonitorRecords records) =>
        $"there is no receiver '{name}'"
        + NearestName.Suggest(name, new Outbox(records).Receivers.Select(one => one.Name));

    private void Add(NotifyAddRequest request, AdminReplyTo reply)
    {
        Receiver receiver = request.Receiver ?? new Receiver();
        if (ReceiverRules.Judge(receiver) is { } wrong)
        {
            throw new RefusedException(RefusalReason.InvalidRequest, wrong);
        }

        leader.Change(
            (draft, change) =>
            {
                var outbox = new Outbox(draft.Private.Records);
                Receiver? old = outbox.Find(receiver.Name);
                Verdict? hindrance =
                    draft.Base.Level < FormatLevel.Notifications
                        ? change.Refuse(
                            RefusalReason.NotAllowedNow,
                            "notifications need a finished upgrade; 'storage upgrade status' says what is next"
                        )
                    : draft.Base.Level < FormatLevel.Reminders
                    && receiver is { Authority.Length: > 0 } or { OnlyCritical: true }
                        ? change.Refuse(
                            RefusalReason.NotAllowedNow,
                            "--ca-file and --min-severity need a finished upgrade; 'storage upgrade status' says what "
                                + "is next"
                        )
                    : receiver.Equals(old) ? Verdict.NoChange
                    : old is not null && !request.Replace
                        ? change.Refuse(
                            RefusalReason.AlreadyExists,
                            $"there is a receiver '{old.Name}'; --replace changes it"
                        )
                    : old is null && outbox.Receivers.Count() >= MostReceivers
                        ? change.Refuse(RefusalReason.LimitReached, $"a cluster has at most {MostReceivers} receivers")
                    : null;
                if (hindrance is null)
                {
                    Outbox.Set(draft, receiver);
                    draft.Log(
                        EventLevel.Info,
                        draft.Author,
                        $"receiver {receiver.Name} {(old is null ? "added" : "changed")}"
                    );
                }

                return hindrance ?? Verdict.Drafted;
            },
            reply
        );
    }

    private void Remove(NotifyNameRequest request, AdminReplyTo reply) =>
        leader.Change(
            (draft, change) =>
            {
                if (new Outbox(draft.Private.Records).Find(request.Name) is null)
                {
                    return change.Refuse(RefusalReason.NotFound, Unknown(request.Name, draft.Private.Records));
                }

                Outbox.Remove(draft, request.Name);
                draft.Log(EventLevel.Info, draft.Author, $"receiver {request.Name} removed");
                return Verdict.Drafted;
            },
            reply
        );

    private NotifyListReply List()
    {
        var outbox = new Outbox(state.Records);
        Notice[] notices = [.. outbox.Notices.Where(notice => notice.Kind != NoticeKind.Replaced)];
        return new NotifyListReply
        {
            Receivers =
            {
                from receiver in outbox.Receivers
                select new ReceiverInfo
                {
                    Receiver = ReceiverRules.Redact(receiver),
                    Waiting = (ulong)outbox.DueFor(receiver, outbox.SentTo(receiver.Name)).Count(),
                    Problem = deliveries().Problems.GetValueOrDefault(receiver.Name).Reason ?? "",
                },
            },
            Notices = { notices.TakeLast(NoticesListed) },
        };
    }
}

using System.Globalization;
using Storage.Cluster;
using Storage.Monitor.Core;
using Storage.Rpc.Admin;

namespace Storage.Monitor.Admin;

/// <summary>The admin methods that fence clients, and those who held a volume's lock.</summary>
internal sealed class BlocklistVerbs(MapLeader leader)
{
    // A lock may be taken over only by fencing its owner; so many dead owners within the life of their fences mean that
    // something else is wrong.
    public const int MostFences = 200_000;

    /// <summary>Adds the methods.</summary>
    public void AddTo(AdminVerbs verbs)
    {
        verbs.Change<BlocklistAddRequest>("BlocklistAdd", Block);
        verbs.Change<BlocklistRemoveRequest>("BlocklistRemove", Unblock);
    }

    /// <summary>A client's id as operators and gateways write it: hexadecimal, with or without <c>0x</c> or
    /// <c>client.</c>.</summary>
    public static ulong ParseClient(string text) =>
        TryParseClient(text, out ulong id)
            ? id
            : throw new RefusedException(
                RefusalReason.InvalidRequest,
                $"'{text}' is no client id (hexadecimal, as in client.1f3a)"
            );

    /// <summary>As <see cref="ParseClient"/>; false if the text is no id.</summary>
    public static bool TryParseClient(string text, out ulong id)
    {
        ReadOnlySpan<char> digits = text.AsSpan().Trim();
        digits = digits.StartsWith("client.", StringComparison.Ordinal) ? digits[7..] : digits;
        digits = digits.StartsWith("0x", StringComparison.OrdinalIgnoreCase) ? digits[2..] : digits;
        return ulong.TryParse(digits, NumberStyles.AllowHexSpecifier, CultureInfo.InvariantCulture, out id) && id != 0;
    }

    private void Block(BlocklistAddRequest request, AdminReplyTo reply)
    {
        ulong client = ParseClient(request.ClientId);
        TimeSpan duration =
            request.DurationSeconds == 0
                ? leader.Policy.BlocklistDuration
                : TimeSpan.FromSeconds(request.DurationSeconds);
        FenceKind kind = request.Kind switch
        {
            BlocklistKind.Unspecified => FenceKind.Unknown,
            BlocklistKind.Client => FenceKind.Client,
            BlocklistKind.LockOwner => FenceKind.LockOwner,
            _ => throw new RefusedException(
                RefusalReason.InvalidRequest,
                $"there is no kind {(int)request.Kind} of fence"
            ),
        };
        leader.Change(
            (draft, change) =>
            {
                Fence? present = draft.FindFence(client);
                if (present is null && draft.Base.Blocklist.Count >= MostFences)
                {
                    return change.Refuse(
                        RefusalReason.LimitReached,
                        $"{draft.Base.Blocklist.Count} clients and lock owners are fenced already; "
                            + "see 'storage osd blocklist ls'"
                    );
                }

                long ends = draft.ClockMilliseconds + (long)duration.TotalMilliseconds;
                bool staysOwner = present is { Kind: FenceKind.LockOwner } || kind == FenceKind.Unknown;
                var next = new Fence(
                    present is { Ends: var known } && (known == 0 || known > ends) ? known : ends,
                    staysOwner ? present?.Kind ?? kind : kind
                );
                if (present == next)
                {
                    return Verdict.NoChange;
                }

                draft.SetFence(client, next);
                draft.Log(
                    EventLevel.Warn,
                    draft.Author,
                    $"{Name(client, next.Kind)} is fenced for {duration.TotalSeconds:0} s"
                );
                return Verdict.Drafted;
            },
            reply
        );
    }

    private void Unblock(BlocklistRemoveRequest request, AdminReplyTo reply)
    {
        ulong client = ParseClient(request.ClientId);
        leader.Change(
            (draft, change) =>
            {
                if (draft.FindFence(client) is not { } fence)
                {
                    return Verdict.NoChange;
                }

                // A gateway that was paused believes in its lock for minutes, and its writes would land beside the new
                // owner's.
                if (fence.Kind != FenceKind.Client && !request.Confirmed)
                {
                    string held = fence.Kind == FenceKind.LockOwner ? "held" : "may have held";
                    return change.Refuse(
                        RefusalReason.NotAllowedNow,
                        $"client.{client:x} {held} the lock of a volume that somebody else may write to by now: "
                            + "without "
                            + "the fence, what it still has to write takes effect beside that, and the volume is "
                            + "damaged. The "
                            + "fence ends by itself and hinders nobody else; if the gateway's process is gone for "
                            + "certain, "
                            + "confirm (--yes-i-really-mean-it)"
                    );
                }

                draft.SetFence(client, null);
                draft.Log(
                    EventLevel.Warn,
                    draft.Author,
                    $"{Name(client, fence.Kind)} is fenced no longer, by an operator"
                );
                return Verdict.Drafted;
            },
            reply
        );
    }

    private static string Name(ulong client, FenceKind kind) =>
        $"{(kind == FenceKind.LockOwner ? "lock owner " : "")}client.{client:x}";
}

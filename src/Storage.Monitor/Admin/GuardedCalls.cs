using Google.Protobuf;
using Storage.Cluster;
using Storage.Rpc.Admin;

namespace Storage.Monitor.Admin;

/// <summary>Leads the removal and the renaming of pools past the monitor's <see cref="IPoolGuard"/>, so that programs
/// which call the admin API themselves meet the same refusals as the command.</summary>
internal static class GuardedCalls
{
    /// <summary>Answers a request of any method.</summary>
    /// <exception cref="RefusedException">It is refused.</exception>
    public static async ValueTask<ReadOnlyMemory<byte>> HandleGuardedAsync(
        this MonitorDaemon daemon,
        AdminRequest request,
        Principal who,
        CancellationToken cancellation
    )
    {
        string? pool = null,
            newName = null;
        bool now = false;
        if (request.Method is "PoolRemove" or "PoolSet")
        {
            RequestCheck.RequireKnown(request.Method, request.Body);
            (request, pool, newName, now) = Read(request);
        }

        // The leader refuses who lacks the right. Nothing may be read or changed for such a caller before that.
        return
            pool is not null
            && daemon is { PoolGuard: { } guard, Map: { } map }
            && AdminRights.Judge(who, map, request.Method, AdminVerbKind.Change, request.Body.Span) is null
            ? await guard.ChangeAsync(pool, newName, now, who, HandleAsync, cancellation)
            : await HandleAsync(PoolTies.None);

        Task<ReadOnlyMemory<byte>> HandleAsync(PoolTies ties) =>
            daemon.HandleAdminAsync(ties.IsEmpty ? request : With(request, ties), who, cancellation).AsTask();
    }

    private static AdminRequest With(AdminRequest request, PoolTies ties)
    {
        PoolRemoveRequest removal = PoolRemoveRequest.Parser.ParseFrom(request.Body.Span);
        removal.NeededBy.Add(ties.NeededBy);
        removal.ReadsFrom.Add(ties.ReadsFrom);
        return request with { Body = removal.ToByteArray() };
    }

    // The pool is null if the request needs no guard.
    private static (AdminRequest Request, string? Pool, string? NewName, bool Now) Read(AdminRequest request)
    {
        try
        {
            if (request.Method == "PoolSet")
            {
                PoolSetRequest setting = PoolSetRequest.Parser.ParseFrom(request.Body.Span);
                return (request, setting.Key == "name" ? setting.Name : null, setting.Value, false);
            }

            // The field is for this monitor alone. A leader of release 1.4 would refuse it.
            PoolRemoveRequest removal = PoolRemoveRequest.Parser.ParseFrom(request.Body.Span);
            bool needsGuard = removal is { Confirmed: true, DependentsChecked: false };
            removal.DependentsChecked = false;
            return (request with { Body = removal.ToByteArray() }, needsGuard ? removal.Name : null, null, removal.Now);
        }
        catch (InvalidProtocolBufferException e)
        {
            throw new RefusedException(
                RefusalReason.InvalidRequest,
                $"the request for {request.Method} is malformed: {e.Message}"
            );
        }
    }
}

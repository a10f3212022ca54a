using System.Diagnostics;
using System.Security.Cryptography;
using System.Text;
using Grpc.Core;
using Storage.Cluster;
using Storage.Coding;
using Storage.Hosting.Configuration;
using Storage.Rpc.Admin;
using Storage.Security;

namespace Storage.Nodes.Administration;

/// <summary>The operator's side of the steps that replace a cluster's authority. The monitors hold all state, so a
/// command that was cut off is simply run again.</summary>
public sealed class AuthorityReplacing(ClusterFile cluster, AdminClient admin, CancellationToken cancellation)
{
    private static readonly TimeSpan s_poll = TimeSpan.FromMilliseconds(250);

    /// <summary>Makes a new authority, writes its recovery file, and has the cluster trust it.</summary>
    /// <param name="recoveryFile">Null for a name in the current folder. The file of an interrupted attempt is used
    /// again.</param>
    /// <returns>The monitors' answer, and where the file is.</returns>
    /// <exception cref="OperatorException">The file holds something else, or the step is not due.</exception>
    public async Task<(ChangeReply Reply, string RecoveryFile)> BeginAsync(string? recoveryFile)
    {
        ClusterMap map = await StateExport.ReadMapAsync(admin, cancellation);
        AuthorityReplacement now = map.Security.Replacement;
        bool isUnderWay = now.Phase != AuthorityPhase.Settled;
        uint number = AuthorityReplacement.NewestNumberAt(now.Step) + (isUnderWay ? 0u : 1u);
        string path = Enrolment.RecoveryPath(
            recoveryFile ?? $"storage-recovery-{map.Fsid.ToString()[..8]}-{number}.pem"
        );
        bool isNew = !File.Exists(path);

        // The monitors check all this too, but monitors of an older release could not say what is wrong.
        string? wrong =
            map.Level < FormatLevel.Authorities
                ? "the cluster still writes the formats of an older release: run 'storage upgrade finish' first."
            : !map.Security.IsEnforced ? "the cluster is not secure yet: finish 'storage cluster secure' first."
            : isUnderWay && isNew
                ? "a replacement is under way; see 'storage authority status'. To repeat its first step, name the "
                    + "file that it wrote with --recovery-file. 'storage authority cancel' gives it up."
            : null;
        Authority next =
            wrong is not null ? throw new OperatorException(wrong)
            : isNew ? Authority.Create(map.Fsid, number)
            : ReadEarlierAttempt(path, map.Fsid, number);
        if (isNew)
        {
            // Durable before the cluster hears of it, so that no cluster depends on a key that only its monitors have.
            Reactor.Files.WholeFile.Replace(path, Encoding.ASCII.GetBytes(next.ToPem()), ownerOnly: true);
        }

        try
        {
            var request = new AuthorityBeginRequest { Pem = next.ToPem() };
            return (await FollowAsync(admin.AuthorityBeginAsync(request, cancellationToken: cancellation)), path);
        }
        catch (RpcException e) when (isNew && e.StatusCode == StatusCode.PermissionDenied)
        {
            File.Delete(path);
            throw;
        }
    }

    /// <summary>Lets the new authority sign.</summary>
    /// <param name="patience">How long to wait for those who have not followed the step before.</param>
    /// <param name="confirmed">Go on without them afterwards.</param>
    public async Task<ChangeReply> SwitchAsync(TimeSpan patience, bool confirmed)
    {
        await AwaitFollowersAsync("trusting", patience);
        return await FollowAsync(
            admin.AuthoritySwitchAsync(new() { Confirmed = confirmed }, cancellationToken: cancellation)
        );
    }

    /// <summary>Drops the old authority.</summary>
    /// <inheritdoc cref="SwitchAsync"/>
    public async Task<ChangeReply> FinishAsync(TimeSpan patience, bool confirmed)
    {
        await AwaitFollowersAsync("issuing", patience);
        return await FollowAsync(
            admin.AuthorityFinishAsync(new() { Confirmed = confirmed }, cancellationToken: cancellation)
        );
    }

    /// <summary>Drops the new authority, as long as it has not signed.</summary>
    public Task<ChangeReply> CancelAsync() =>
        FollowAsync(admin.AuthorityCancelAsync(new AuthorityStepRequest(), cancellationToken: cancellation));

    private static Authority ReadEarlierAttempt(string path, Guid fsid, uint number)
    {
        string wrong = $"{path} exists, and is not this replacement's file; name a new one with --recovery-file.";
        try
        {
            Authority found = Authority.FromPem(UserText.ReadText(path));
            return found.Number == number && Authority.ClusterOf(found.Certificate) == fsid
                ? found
                : throw new OperatorException(wrong);
        }
        catch (Exception e) when (e is CryptographicException or ArgumentException)
        {
            throw new OperatorException(wrong, e);
        }
    }

    // No daemon may be running with the operator's own identity, so the command follows its own step.
    private async Task<ChangeReply> FollowAsync(AsyncUnaryCall<ChangeReply> step)
    {
        ChangeReply reply = await step;
        await cluster.RenewAsync([], cancellation);
        return reply;
    }

    // Afterwards the monitors decide, and name who is left.
    private async Task AwaitFollowersAsync(string phase, TimeSpan patience)
    {
        var waited = Stopwatch.StartNew();
        await cluster.RenewAsync([], cancellation); // the command before may have been cut off
        while (
            waited.Elapsed < patience
            && await admin.AuthorityStatusAsync(new AuthorityStatusRequest(), cancellationToken: cancellation)
                is { WaitingCount: > 0 } status
            && status.Phase == phase
        )
        {
            await Task.Delay(s_poll, cancellation);
        }
    }
}

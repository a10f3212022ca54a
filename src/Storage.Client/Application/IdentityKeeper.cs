using System.Diagnostics.CodeAnalysis;
using Google.Protobuf;
using Grpc.Core;
using Storage.Cluster;
using Storage.Invariants;
using Storage.Reactor;
using Storage.Rpc.Admin;
using Storage.Security;

namespace Storage.Client;

/// <summary>Keeps a process's identity valid: takes over what others have written to its folder, and renews the
/// certificate at half life and at each step of the authority's replacement. Several processes may keep one
/// folder.</summary>
/// <param name="identity">The folder.</param>
/// <param name="monitors">Gives HOST:PORT of monitors' admin APIs as files name them.</param>
/// <param name="warning">Told why a renewal failed.</param>
[Experimental(NoPromise.Id)]
public sealed class IdentityKeeper(IdentityFolder identity, Func<IEnumerable<string>> monitors, Action<string>? warning)
    : IAsyncDisposable
{
    private static readonly TimeSpan s_look = TimeSpan.FromSeconds(1);
    private static readonly TimeSpan s_seldom = TimeSpan.FromSeconds(5);
    private static readonly AdminClientOptions s_hurry = new() { Timeout = TimeSpan.FromSeconds(15) };

    private readonly CancellationTokenSource _ending = new();
    private readonly ChoreRunner _chores = new(TimeProvider.System, (line, _) => warning?.Invoke(line))
    {
        Describe = static failure => failure is RpcException rpc ? rpc.Status.Detail : failure.Message,
    };
    private Task _running = Task.CompletedTask;
    private bool _isWell;
    private long _restsUntil;
    private uint _followedStep;

    /// <summary>Gives the newest map that the process has, or null; on any thread.</summary>
    public Func<ClusterMap?> Map { get; set; } = static () => null;

    /// <summary>More to be done at each look, before the renewal; may fail as that does.</summary>
    public Func<CancellationToken, Task>? Chore { get; set; }

    // A cluster without TLS has nothing to keep, until it is secured.
    private bool IsUnneeded => identity.Current is null && Map() is { Security.Authority: "" };

    /// <summary>Goes on looking until it is disposed of.</summary>
    public void Start() => _running = Task.Run(RunAsync);

    /// <summary>Looks once. A failure is told, and costs nothing as long as the old certificate is valid.</summary>
    /// <returns>Whether all went well.</returns>
    public async Task<bool> LookAsync(CancellationToken cancellation)
    {
        bool isDone =
            Chore is not { } chore
            || await _chores
                .TryAsync($"the upkeep of the files beside {identity.Folder}", cancellation, () => chore(cancellation))
                .ConfigureAwait(false);
        string what = $"the upkeep of the identity in {identity.Folder}";
        return await _chores.TryAsync(what, cancellation, () => KeepAsync(cancellation)).ConfigureAwait(false)
            && isDone;
    }

    /// <summary>Gets a new certificate now.</summary>
    /// <param name="addresses">Of a node that has moved; else none.</param>
    /// <param name="cancellation">Gives up.</param>
    public async Task RenewAsync(IEnumerable<string> addresses, CancellationToken cancellation)
    {
        Credentials own = identity.Current!;
        var request = new AuthKeyRequest
        {
            Name = own.Own.Principal.Name,
            PublicKey = ByteString.CopyFrom(own.Certificate.PublicKey.ExportSubjectPublicKeyInfo()),
            Addresses = { addresses },
        };

        // Health goes by the last certificate that was made, so none is asked for that cannot be stored.
        identity.ExpectRoom();
        using AdminClient admin = Connect();
        CertificateReply reply = await admin
            .AuthRenewAsync(request, cancellationToken: cancellation)
            .ConfigureAwait(false);
        _restsUntil = Environment.TickCount64 + (Math.Min(reply.Identity.LifetimeSeconds / 10, 60) * 1000);
        identity.Renew(reply.Certificate.ToByteArray(), AuthoritySteps.TrustOf(reply));
        if (identity.AllowsPlain && NetworkModes.Find(reply.NetworkMode) > NetworkMode.Mixed)
        {
            identity.RefusePlain(); // who only calls the admin API never has a map to say so
        }

        await AuthoritySteps.ConfirmAsync(identity, reply, Connect, cancellation).ConfigureAwait(false);
    }

    /// <summary>Makes a client for all monitors that are known, under TLS.</summary>
    public AdminClient Connect()
    {
        string[] all =
        [
            .. (Map()?.Monitors.Select(monitor => monitor.AdminAddress.ToString()) ?? []).Union(monitors()),
        ];
        return all.Length > 0
            ? MapAdmin.Connect(all, identity, s_hurry, onlyTls: true)
            : throw new IOException("no monitor's admin address is known yet");
    }

    /// <summary>Stops renewing the identity.</summary>
    public async ValueTask DisposeAsync()
    {
        await _ending.CancelAsync().ConfigureAwait(false);
        await _running.ConfigureAwait(false);
        _ending.Dispose();
    }

    private async Task KeepAsync(CancellationToken cancellation)
    {
        identity.Reload();
        if (identity is { Current: not null, AllowsPlain: true } && Map()?.Security.IsEnforced == true)
        {
            identity.RefusePlain();
        }

        if (identity.Current is not { } own)
        {
            return;
        }

        // It rests so that a clock that is far ahead does not make an epoch every second. A
        // step that it has not followed yet ends the rest.
        ClusterSecurity security = Map()?.Security ?? ClusterSecurity.None;
        bool isBehind = AuthoritySteps.IsBehind(own, security);
        if (
            (isBehind && security.Replacement.Step > _followedStep)
            || ((isBehind || IsDue(own.Own)) && Environment.TickCount64 >= _restsUntil)
        )
        {
            await RenewAsync([], cancellation).ConfigureAwait(false);
            _followedStep = security.Replacement.Step;
        }
    }

    private bool IsDue(PeerCertificate own)
    {
        DateTimeOffset half = DateTimeOffset.UtcNow + (own.Lifetime / 2);
        return own.Ends < half
            || (
                Map() is { } map
                && map.Epoch >= own.Principal.Since
                && map.Security.Entities.TryGetValue(own.Principal.Name, out Entity? entity)
                && (
                    entity.Expires < half.ToUnixTimeMilliseconds()
                    || entity.Rights.Role != own.Principal.Role
                    || entity.Lifetime != own.Lifetime
                )
            );
    }

    private Task RunAsync() =>
        _chores.RepeatAsync(
            "the keeper of the identity",
            () => _isWell && !IsUnneeded ? s_look : s_seldom,
            async () => _isWell = await LookAsync(_ending.Token).ConfigureAwait(false),
            _ending.Token,
            beginsAtOnce: true
        );
}

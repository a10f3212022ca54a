using Storage.Files;
using Storage.Reactor;
using Storage.Wire;

namespace Storage.Nfs;

/// <summary>
/// One share's NFS server, for as long as its gateway owns the share. It turns calls into replies, and knows no
/// connections. It serves NFS 3 with MOUNT (RFC 1813), NFS 4.1 (RFC 8881), and NFS 4.2 (RFC 7862, RFC 8276). Used on
/// the share's loop.
/// </summary>
public sealed class NfsServer : IRpcPrograms, IDisposable
{
    private readonly ExportedFiles _files;
    private readonly Nfs3Service _three;
    private readonly Nfs4Service _four;
    private readonly IntroductionService _introductions;
    private readonly RecentChanges _recent;
    private readonly StateAccount _account;
    private readonly MountLog _mounts;
    private readonly MachineTable _machines;
    private readonly OperatorService _operators;
    private readonly UserGroups _groups;
    private bool _isDisposed;

    private NfsServer(ExportedFiles files, Nfs4Service four, StateAccount account, INfsHost host, TimeProvider time)
    {
        (_mounts, _groups) = (new MountLog(host, time), new UserGroups(host, time));
        _machines = new MachineTable(_mounts);
        _operators = new OperatorService(files.Live, four.State, _machines, host, time);
        four.State.Clients.CameOrWent += _mounts.Follow;
        (_files, _four, _account) = (files, four, account);
        _recent = new RecentChanges(account, files.Live.Receipts);
        _three = new Nfs3Service(files, _recent);
        _introductions = new IntroductionService(four.State);
        account.Measure = () => files.SnapshotBytes + _recent.Bytes + files.Live.Receipts.Bytes + four.State.Bytes;
    }

    /// <summary>The clients of NFS 4 that have a lease, or keep files open beyond its end.</summary>
    public int Clients => _four.State.Clients.Count;

    /// <summary>The <see cref="ShareGrant.Host"/> of each of those clients.</summary>
    internal IEnumerable<string> Hosts => _four.State.Clients.All.Select(client => client.Host);

    /// <summary>Whether clients of an earlier server may still come back for their opens and locks.</summary>
    public bool IsInGrace => _four.State.Grace.IsActive;

    /// <summary>Starts a server, and with it the grace period if the share has recorded clients.</summary>
    /// <param name="files">The share, mounted for writing. The caller disposes of it.</param>
    /// <param name="host">The gateway.</param>
    /// <param name="options">Those with which the share was mounted.</param>
    /// <param name="lease">For how long a silent client keeps its opens and locks although others want them. Grace
    /// lasts half as long again.</param>
    /// <param name="memory">The gateway's memory for what clients hold.</param>
    /// <exception cref="ShareDamagedException">The recorded clients cannot be read.</exception>
    /// <exception cref="ShareStoppedException">The file system has stopped.</exception>
    public static async ValueTask<NfsServer> StartAsync(
        ShareFileSystem files,
        INfsHost host,
        MountOptions options,
        TimeSpan lease,
        StateMemory memory
    )
    {
        await files.Receipts.LoadAsync();
        var account = new StateAccount(memory);
        var exported = new ExportedFiles(files, host, options, account);
        var state = new Nfs4State(exported, await files.Clients.ListAsync(), options, lease, account, host.Log);
        return new NfsServer(exported, new Nfs4Service(exported, state, host), account, host, options.Time);
    }

    /// <summary>Notes that a connection begins to carry calls.</summary>
    /// <param name="grant">What it may do.</param>
    public NfsConnection Connect(ShareGrant grant)
    {
        var connection = new NfsConnection(grant) { LastChange = _recent.Last };
        if (!grant.IsOfOperator)
        {
            _machines.Add(connection);
        }

        return connection;
    }

    /// <summary>Carries out a call.</summary>
    /// <param name="record">The call, without the marks of its record. The caller keeps it until the task has ended.
    /// </param>
    /// <param name="connection">Its connection, from <see cref="Connect"/>.</param>
    /// <param name="reply">Takes the reply, of at most <see cref="RpcLimits.ReplyBudgetOf"/> bytes.</param>
    /// <exception cref="MalformedDataException">The record is no call. Its connection should end.</exception>
    /// <exception cref="ShareStoppedException">The outcome is unknown. Its connection must end without a reply, so that
    /// the client sends the call again.</exception>
    public ValueTask HandleAsync(BufferSegment record, NfsConnection connection, XdrWriter reply) =>
        RpcExchange.AnswerAsync(this, record, connection, reply);

    /// <summary>Lets leases and the grace period run. To be called a few times a second while the share is owned.
    /// </summary>
    /// <param name="passed">The time since the last call in which clients could have been served.</param>
    public void Tick(TimeSpan passed)
    {
        _four.State.Opens.CloseInRemovedSnapshots();
        _four.State.Tick(passed);
        _machines.Tick(passed);
        _mounts.Tick();
        _files.Tick();
        _account.Update();
    }

    /// <summary>Unmounts the snapshots, and ends all waits.</summary>
    public void Dispose()
    {
        _isDisposed = true;
        _mounts.Flush();
        _four.State.Waits.End();
        _files.Dispose();
        _account.Dispose();
    }

    async ValueTask<RpcAcceptance> IRpcPrograms.DispatchAsync(uint program, uint version, RpcCall call)
    {
        if (call.Grant.Users is { LooksUpGroups: true, SquashesAll: false } && call.Procedure != 0)
        {
            call = await WithOwnGroupsAsync(call);
        }

        call.Connection.Machine?.HeardAt = _machines.Now;
        switch (program, version, call.Procedure)
        {
            case (RpcLimits.NfsProgram, 4, 1):
                await _four.RunAsync(call);
                return RpcAcceptance.Success;
            case (RpcLimits.NfsProgram, 3, > 0 and <= (uint)Nfs3Procedure.Commit):
                _machines.HearNfs3(call.Connection, isMounted: true);
                await _three.RunAsync(call);
                return RpcAcceptance.Success;
            case (RpcLimits.MountProgram, 3, > 0 and <= MountService.LastProcedure):
                await MountService.RunAsync(_files, _machines, call);
                return RpcAcceptance.Success;
            case (ClientIntroduction.Program, 1, 1) when call.Grant.BehindFront is not null:
                await _introductions.RunAsync(call);
                return RpcAcceptance.Success;
            case (OperatorCalls.Program, 1, OperatorCalls.ListProcedure) when call.Grant.IsOfOperator:
                await _operators.ListAsync(call);
                return RpcAcceptance.Success;
            case (OperatorCalls.Program, 1, OperatorCalls.EvictProcedure)
                when call.Grant is { IsOfOperator: true, IsReadOnly: false }:
                await _operators.EvictAsync(call);
                return RpcAcceptance.Success;
            default:
                return RpcExchange.AnswerOther(program, version, call);
        }
    }

    // The call's primary group stays, since a program may have chosen it. Root and the anonymous user need no others,
    // so leases are renewed while the name service is away.
    private async ValueTask<RpcCall> WithOwnGroupsAsync(RpcCall call)
    {
        if (call.Claimed.IsRoot || ReferenceEquals(call.Claimed, FileCaller.Nobody))
        {
            return call with { Caller = call.Caller with { Groups = [] } };
        }

        uint[]? groups = await _groups.FindAsync(call.Claimed.User);
        return _isDisposed
            ? throw new ShareStoppedException("it was unmounted")
            : call with
            {
                Caller = call.Grant.CallerOf(call.Claimed with { Groups = groups ?? [] }),
                LacksGroups = groups is null,
            };
    }
}

using Storage.Gateway;
using Storage.Reactor;
using Storage.Volumes;
using Storage.Wire;

namespace Storage.Nvme;

/// <summary>
/// Decides whether a connection becomes a queue of a controller, and then passes its commands on. Anybody can claim a
/// host's NQN, so a queue opens no volume and joins no controller before it has proved what that host must prove.
/// </summary>
#pragma warning disable CA1001 // the authentication is disposed of in OnEnding, which every connection reaches
internal sealed class QueueAdmission(NvmeConnection connection)
#pragma warning restore CA1001
{
    // Connect's result names an invalid field by its offset in the command or, with this flag, in the data.
    private const uint InData = 1 << 16;
    private const uint QueueIdField = 42;
    private const uint QueueSizeField = 44;

    private State _state;
    private SubsystemController? _joining; // the controller that the queue will belong to once it is admitted
    private QueueAuthentication? _authentication; // null if the host has no secret

    private enum State
    {
        New,
        Busy,
        Authenticating,
        Admitted,
    }

    /// <summary>The queue's controller; null until the queue is admitted.</summary>
    public NvmeController? Controller { get; private set; }

    /// <summary>The namespace, if this is an admitted I/O queue.</summary>
    public NamespaceIo? Io { get; private set; }

    /// <summary>The queue belongs to a host that a target allows.</summary>
    public bool ServesSubsystem => Controller is SubsystemController;

    private NvmeServer Server => connection.Server;

    private bool IsAdminQueue => connection.Queue.Connect is { QueueId: 0 };

    /// <summary>Judges a command before memory is set aside for its data.</summary>
    public NvmeStatus Check(in NvmeCommand command)
    {
        bool mustAuthenticate = _authentication is { IsAuthenticated: false };
        if (Io is not null && !command.IsFabrics && !mustAuthenticate)
        {
            return Io.Check(command);
        }

        if (command.Fuse != 0 || (command.IsFabrics && command.DataLength > NvmeLimits.LongestCapsuleData))
        {
            return NvmeStatus.InvalidField;
        }

        return command switch
        {
            { IsFabrics: true, FabricsType: FabricsCommand.Connect } => NvmeStatus.Success,
            _ when _state is State.New or State.Busy => NvmeStatus.CommandSequenceError,
            _ when IsAuthentication(command) => _authentication is null ? NvmeStatus.InvalidField : NvmeStatus.Success,
            _ when mustAuthenticate || _state == State.Authenticating => NvmeStatus.AuthenticationRequired,
            _ when Io is not null => NvmeStatus.InvalidOpcode,
            _ => Controller!.Check(command),
        };
    }

    /// <summary>Carries out a command that has passed <see cref="Check"/> and has its data.</summary>
    public void Execute(NvmeRequest request)
    {
        if (Io is not null && !request.Command.IsFabrics)
        {
            Io.Execute(request);
        }
        else if (request.Command is { IsFabrics: true, FabricsType: FabricsCommand.Connect })
        {
            bool isFirst = _state == State.New;
            _state = isFirst ? State.Busy : _state;
            AnswerAsync(
                    request,
                    isFirst ? ConnectAsync(request) : Task.FromResult<Answer>(new(NvmeStatus.CommandSequenceError))
                )
                .Watch();
        }
        else if (IsAuthentication(request.Command))
        {
            AnswerAsync(request, AuthenticateAsync(request)).Watch();
        }
        else
        {
            Controller!.Execute(request);
        }
    }

    /// <summary>The connection is ending.</summary>
    public void OnEnding()
    {
        if (_authentication is { Failure: null, Refusal: { } why })
        {
            // The host has left without asking for the outcome.
            Server.ReportRefusal(connection.Queue.Connect!.HostName, connection.Remote, why);
            Server.Report(connection.Remote, why);
        }

        _authentication?.Dispose();
        if (IsAdminQueue)
        {
            (Controller ?? _joining)?.End();
        }
        else if (Io is not null)
        {
            _joining!.OnIoQueueLost(connection);
        }
    }

    private static bool IsAuthentication(in NvmeCommand command) =>
        command.IsFabrics
        && command.FabricsType is FabricsCommand.AuthenticationSend or FabricsCommand.AuthenticationReceive;

    private async Task AnswerAsync(NvmeRequest request, Task<Answer> work)
    {
        try
        {
            Answer answer = await work;
            if (answer.Elsewhere is { } goOn)
            {
                ConnectionMove.Start(connection, Server.Loop, connection.Home!, failure =>
                    AnswerAsync(
                            request,
                            failure is null
                                ? goOn()
                                : Task.FromResult(new Answer(NvmeStatus.ControllerBusy, failure.Message))
                        )
                        .Watch()
                );
                return;
            }

            request.Complete(answer.Status, answer.Result);
            if (
                answer.Problem is { } why
                && (answer.Status == NvmeStatus.ConnectInvalidHost || _authentication?.Failure is not null)
            )
            {
                Server.ReportRefusal(connection.Queue.Connect?.HostName ?? "", connection.Remote, why);
            }

            if (answer.Problem is not null)
            {
                connection.CloseWhenFlushed(answer.Problem);
            }
        }
#pragma warning disable CA1031 // logged, and the other hosts are served on
        catch (Exception failure)
#pragma warning restore CA1031
        {
            request.Fail(failure);
        }
    }

    private async Task<Answer> ConnectAsync(NvmeRequest request)
    {
        if (request.Command.DataLength != ConnectRequest.DataLength)
        {
            return new(NvmeStatus.DataLengthInvalid, "Connect has data of the wrong length");
        }

        if ((ushort)request.Command.Dword10 != 0)
        {
            return new(NvmeStatus.IncompatibleFormat, "Connect has an unknown format");
        }

        var connect = ConnectRequest.Read(request.Command, request.Data.Span);
        if (CheckFields(connect) is { } invalid)
        {
            return invalid;
        }

        if (connect.SubsystemName == ConnectRequest.DiscoveryName)
        {
            if (NvmeTls.Refusal(connection.Stream, connect, null) is { } problem)
            {
                return new(NvmeStatus.ConnectInvalidHost, problem);
            }

            connection.Queue.Connect = connect;
            Admit(new DiscoveryController(connection, connect));
            return new(NvmeStatus.Success, Result: Controller!.Id);
        }

        return await ConnectToSubsystemAsync(connect);
    }

    private async Task<Answer> ConnectToSubsystemAsync(ConnectRequest connect)
    {
        Target? target;
        try
        {
            target = await Server.Targets.Directory.FindAsync(TargetProtocol.Nvme, connect.SubsystemName, default);
        }
        catch (IOException e)
        {
            return new(NvmeStatus.ControllerBusy, $"{connect.SubsystemName} cannot be looked up now: {e.Message}");
        }

        // One answer for both cases, so that a stranger does not learn which subsystems exist.
        if (target?.FindHost(connect.HostName) is not { } host)
        {
            return new(
                NvmeStatus.ConnectInvalidHost,
                target is null
                    ? $"{connect.HostName} asks for {connect.SubsystemName}, which is no target of this gateway"
                    : $"{connect.HostName} is not among the hosts of {target.Name}"
            );
        }

        if (NvmeTls.Refusal(connection.Stream, connect, host) is { } problem)
        {
            return new(NvmeStatus.ConnectInvalidHost, problem);
        }

        return connection.ClaimHome(target)
            ? new(NvmeStatus.Success) { Elsewhere = () => ConnectToControllerAsync(connect, target, host) }
            : await ConnectToControllerAsync(connect, target, host);
    }

    private async Task<Answer> ConnectToControllerAsync(ConnectRequest connect, Target target, TargetHost host)
    {
        if (FindController(connect, target, host) is { } refusal)
        {
            return refusal;
        }

        connection.Queue.Connect = connect;
        if (host.Secret is null)
        {
            return await JoinAsync() ?? new(NvmeStatus.Success, Result: _joining!.Id);
        }

        _authentication = new QueueAuthentication(Server.DhWorker, host, target.Name)
        {
            FindPresentKeysAsync = () => FindPresentKeysAsync(target, host),
        };
        _state = State.Authenticating;
        return new(NvmeStatus.Success, Result: _joining!.Id | ConnectRequest.AuthenticationRequired);
    }

    // An operator gives a host its new keys right after the command, when no watch has shown the change yet.
    private async Task<TargetHost?> FindPresentKeysAsync(Target target, TargetHost host)
    {
        try
        {
            Target? now = await Server.Targets.Directory.FindAsync(TargetProtocol.Nvme, target.Name, default);
            return now?.FindHost(host.Name);
        }
        catch (IOException)
        {
            return _joining!.Io.Session.Target.FindHost(host.Name); // the cluster does not answer
        }
    }

    private async Task<Answer> AuthenticateAsync(NvmeRequest request)
    {
        QueueAuthentication authentication = _authentication!;
        NvmeStatus status =
            request.Command.FabricsType == FabricsCommand.AuthenticationSend
                ? await authentication.SendAsync(request.Command, request.Data.Span)
                : authentication.Receive(request.Command, request.BeginAnswer());
        if (_state == State.Authenticating && authentication.IsAuthenticated)
        {
            _state = State.Busy;
            return await JoinAsync() ?? new(status);
        }

        return new(status, authentication.Failure);
    }

    private static Answer? CheckFields(ConnectRequest connect)
    {
        bool isDiscovery = connect.SubsystemName == ConnectRequest.DiscoveryName;
        return connect switch
        {
            { SubsystemName: "" } => Invalid(InData | ConnectRequest.SubsystemNameOffset, "subsystem NQN"),
            { HostName: "" } => Invalid(InData | ConnectRequest.HostNameOffset, "host NQN"),
            { QueueSize: < 2 or > NvmeLimits.QueueSize } => Invalid(QueueSizeField, "queue size"),
            _ when connect.QueueId > (isDiscovery ? 0 : NvmeLimits.IoQueues) => Invalid(QueueIdField, "queue id"),
            { QueueId: 0, ControllerId: not ConnectRequest.AnyController } => InvalidController(),
            _ => null,
        };
    }

    private static Answer Invalid(uint field, string name) =>
        new(NvmeStatus.ConnectInvalidParameters, $"Connect has an invalid {name}", field);

    private static Answer InvalidController() => Invalid(InData | ConnectRequest.ControllerIdOffset, "controller id");

    private Answer? FindController(ConnectRequest connect, Target target, TargetHost host)
    {
        if (connection.IsEnding)
        {
            return new(NvmeStatus.ControllerBusy, "the host has gone");
        }

        if (connect.QueueId == 0)
        {
            ushort portal = Server.Targets.Portals.Own(TargetProtocol.Nvme).Id;
            _joining = Server.Controllers.TryAdd(target.Name, portal, id => new(connection, connect, id, target, host));
            return _joining is null ? new(NvmeStatus.ControllerBusy, $"{target.Name} has no free controller") : null;
        }

        _joining = Server.Controllers.Find(target.Name, connect.ControllerId);
        return _joining?.BelongsTo(connect) == true ? null : InvalidController();
    }

    // The host has proved all that it has to. Returns null unless the queue is refused.
    private async Task<Answer?> JoinAsync()
    {
        SubsystemController controller = _joining!;
        if (connection.IsEnding)
        {
            return new(NvmeStatus.ControllerBusy, "the host has gone");
        }

        if (!IsAdminQueue)
        {
            ushort queueId = connection.Queue.Connect!.QueueId;
            if (!controller.TryAddIoQueue(queueId, connection))
            {
                return new(NvmeStatus.CommandSequenceError, $"controller {controller.Id} cannot take queue {queueId}");
            }

            Io = controller.Io;
        }
        else if (Server.Controllers.CountOrRefuse(controller) is { } problem)
        {
            return new(NvmeStatus.ControllerBusy, problem);
        }
        else
        {
            try
            {
                await controller.OpenAsync();
            }
            catch (Exception e)
                when (e
                        is IOException
                            or MalformedDataException
                            or ObjectDisposedException
                            or OperationCanceledException
                )
            {
                return new(NvmeStatus.ControllerBusy, $"{controller.Target.Name} cannot be opened: {e.Message}");
            }
        }

        connection.Queue.ChargeTo(controller.Io.Session);
        Admit(controller);
        return null;
    }

    private void Admit(NvmeController controller)
    {
        (_state, Controller) = (State.Admitted, controller);
        connection.OnAdmitted();
    }

    /// <summary>How a Connect or a step of the authentication ends.</summary>
    /// <param name="Status">What the host is told.</param>
    /// <param name="Problem">Why the connection ends after the answer, for the log; null if it goes on.</param>
    /// <param name="Result">The result that goes with the status.</param>
    private sealed record Answer(NvmeStatus Status, string? Problem = null, ulong Result = 0)
    {
        /// <summary>If set, this is no answer yet: the connection moves to its home, and this goes on there.</summary>
        public Func<Task<Answer>>? Elsewhere { get; init; }
    }
}

using Storage.Block;
using Storage.Client;
using Storage.Cluster;
using Storage.Gateway;
using Storage.Messaging;
using Storage.Reactor;
using Storage.Volumes;

namespace Storage.Vhost;

/// <summary>
/// Keeps a session of a guest's volume, and opens another one where other protocols would end the connection: after a
/// move, a failure or a refusal. QEMU stands still while a handshake waits, and older releases never connect again
/// after one has failed. So a connection must not depend on the cluster. Used on the volume's loop.
/// </summary>
internal sealed class FollowedVolume(VhostLoop home, VhostExport export, Initiator guest) : IDisposable
{
    private static readonly TimeSpan s_longestKeyRetry = TimeSpan.FromSeconds(30);

    private readonly CancellationTokenSource _closing = new();
    private readonly TaskCompletionSource _decided = new(TaskCreationOptions.RunContinuationsAsynchronously);
    private VolumeSession? _session;
    private string _name = $"id:{export.Volume}";
    private bool _isLeaving; // the session ends after its last request
    private bool _isClosed;

    public event Action<VolumeSession>? Opened;

    /// <summary><see cref="Session"/>, <see cref="Size"/> or <see cref="IsShutOut"/> has changed.</summary>
    public event Action? Changed;

    /// <summary>The session has ended without waiting for its requests.</summary>
    public event Action? Failed;

    /// <summary>The session for new requests; null while there is none.</summary>
    public VolumeSession? Session => _isLeaving ? null : _session;

    /// <summary>The volume's bytes; null until it has been opened.</summary>
    public long? Size { get; private set; }

    /// <summary>The guest was fenced or detached. Others may have written since, so all its requests fail.</summary>
    public bool IsShutOut { get; private set; }

    /// <summary>Why it has no session, or cannot write in it; else null. Any thread may ask.</summary>
    public string? Problem
    {
        get =>
            field is null && !export.IsReadOnly && _session is { IsAttachedReadOnly: true }
                ? "its writes fail, because the volume is attached to this host read-only: attach it for writing, or "
                    + "give the guest the disk of 'storage volume attach-line --vhost --read-only'"
                : field;
        private set;
    }

    /// <summary>Why the last try to open the volume has failed; null if none has.</summary>
    public string? Refusal { get; private set; }

    /// <summary>The guest has left in good order, so the volume is not kept open for it.</summary>
    public bool HasSaidGoodbye { get; set; }

    /// <summary>Completes when the volume was opened for the first time, or refused for a reason that does not pass by
    /// itself, or when the connection has gone.</summary>
    public Task Decision => _decided.Task;

    public void Open() => Open(TimeSpan.Zero);

    /// <summary>Whether a session has ended without waiting for its requests.</summary>
    public bool HasAbandoned(VolumeSession? session) => session is not null && session != _session;

    /// <summary>No request is under way.</summary>
    public void OnIdle()
    {
        if (_isLeaving)
        {
            EndSession(TimeSpan.Zero);
        }
    }

    /// <summary>A request has failed, perhaps because the gateway may no longer write.</summary>
    public void CheckFence()
    {
        if (Session is { IsLost: true } or { HasLostLock: true })
        {
            ShutOut("the gateway was fenced from it, or it was removed");
        }
    }

    /// <summary>Makes the cached writes durable, for a guest that may go on at another gateway.</summary>
    public async Task FlushAsync()
    {
        if (_session is { HasUnflushedWrites: true } && await _session.FlushAsync() is not ResultCode.Ok and var result)
        {
            // The cache keeps them for the next flush, and its mark in the header keeps other gateways out.
            Warn($"its cached writes could not be stored ({result})");
            CheckFence();
        }
    }

    /// <summary>Fails all further requests.</summary>
    public void ShutOut(string reason)
    {
        IsShutOut = true;
        SetProblem($"its requests fail until its hypervisor is started again: {reason}");
        _decided.TrySetResult();
        Leave();
    }

    /// <summary>The session can no longer be trusted.</summary>
    public void Fail()
    {
        EndSession(home.Options.Retry);
        Failed?.Invoke();
    }

    public void Warn(string text) => home.Options.Warn($"vhost guest {guest.Address} of volume {_name}: {text}");

    /// <summary>The connection is gone. The session ends at the next <see cref="OnIdle"/>.</summary>
    public void Dispose()
    {
        (_isClosed, _isLeaving) = (true, true);
        _closing.Cancel();
        _closing.Dispose();
        _decided.TrySetResult();
        _session?.WasCutOff = !HasSaidGoodbye;
        _session?.HangUp();
    }

    private void Open(TimeSpan delay) =>
        OpenAsync(delay, _closing.Token).Watch(failure => ShutOut($"opening it has failed: {failure}"));

    private async Task OpenAsync(TimeSpan delay, CancellationToken cancellation)
    {
        while (_session is null && !IsShutOut)
        {
            await Task.Delay(delay, home.Loop.TimeProvider, cancellation);
            ILoopTimer slow = home.Loop.Schedule(home.Options.SlowAfter, _ => OnSlowOpening(), null);
            try
            {
                Adopt(await FindAndOpenAsync(cancellation));
                _decided.TrySetResult();
            }
            catch (Exception e) when (!_isClosed && (e is IOException or TimeoutException || ClusterFailure.Is(e)))
            {
                SetProblem($"its requests wait: {Refusal = e.Message}");
                if (!MayPass(e))
                {
                    _decided.TrySetResult();
                }

                delay =
                    e is VolumeException { IsKeyFailure: true } && delay > TimeSpan.Zero
                        ? TimeSpan.FromTicks(Math.Min(2 * delay.Ticks, s_longestKeyRetry.Ticks))
                        : home.Options.Retry;
            }
            finally
            {
                slow.Cancel();
            }
        }
    }

    // What a cluster that is still coming up can cause. A key command may depend on a server that starts later.
    private static bool MayPass(Exception failure) =>
        failure switch
        {
            VolumeException { IsKeyFailure: true } key => key.Problem != VolumeProblem.Invalid,
            VolumeException other => other.Problem is VolumeProblem.Conflict or VolumeProblem.Lost,
            ObjectOperationException refused => refused.Result
                is not (ResultCode.NotPermitted or ResultCode.NoSuchPool),
            _ => failure is TimeoutException or OperationCanceledException,
        };

    private void OnSlowOpening()
    {
        if (Problem is null)
        {
            SetProblem("its requests wait: monitors or OSDs do not answer ('storage health --detail' says why)");
        }
    }

    private async Task<VolumeSession> FindAndOpenAsync(CancellationToken cancellation)
    {
        _name = await export.FindAsync(home.Core.Store, cancellation) is (var name, IsInTrash: false)
            ? name.ToString()
            : throw new VolumeException(VolumeProblem.NotFound, "the volume or snapshot was removed");
        try
        {
            VolumeSession session = await home.Core.OpenAsync(_name, guest, cancellation);
            if (session.EndIfFencedBefore())
            {
                session = await home.Core.OpenAsync(_name, guest, cancellation);
            }

            if (!_isClosed && (session.Info.Uuid, session.Info.Snapshot?.Id ?? 0) == (export.Volume, export.SnapshotId))
            {
                return session;
            }

            session.Dispose();
        }
        catch (OtherLoopException elsewhere)
        {
            elsewhere.Home.Dispose(); // the connection keeps its own volume on this loop, so that is another one
        }

        cancellation.ThrowIfCancellationRequested();
        throw new VolumeException(VolumeProblem.Conflict, "the volume was renamed just now");
    }

    private void Adopt(VolumeSession session)
    {
        (_session, Size, Problem) = (session, session.Size, IsShutOut ? Problem : null);
        session.FollowsResize = true;
        session.IsVhostGuest = true;
        session.Resized += size =>
        {
            Size = size;
            Changed?.Invoke();
        };
        session.ReconnectAsked += Leave;
        session.Revoked += reason => OnRevoked(session, reason);
        session.Failed += Fail;
        Opened?.Invoke(session);
        Changed?.Invoke();
    }

    // A guest that was let in while its pool took no writes is also revoked if its entry in the header fails.
    private void OnRevoked(VolumeSession session, string reason)
    {
        if (export.SnapshotId == 0 && session.Info.Attachments.AccessOf(guest.Names) == Access.None)
        {
            ShutOut(reason);
        }
        else
        {
            SetProblem($"its requests wait: {reason}");
            Fail();
        }
    }

    private void Leave()
    {
        _isLeaving = true;
        Changed?.Invoke();
    }

    private void EndSession(TimeSpan reopenAfter)
    {
        if (_session is not { } session)
        {
            return;
        }

        (_session, _isLeaving) = (null, false);
        session.WasCutOff = !HasSaidGoodbye && !IsShutOut;
        session.HangUp();
        session.Dispose();
        if (!_isClosed && !IsShutOut)
        {
            Open(reopenAfter);
        }
    }

    private void SetProblem(string problem)
    {
        if (problem != Problem && !_isClosed)
        {
            Warn(Problem = problem);
        }
    }
}

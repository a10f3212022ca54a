using System.Runtime.InteropServices;
using Storage.Block;
using Storage.Client;
using Storage.Messaging;

namespace Storage.Volumes;

/// <summary>
/// Keeps the writes that lie in a silent gateway from landing on newer ones. Nobody fences a gateway that does not hold
/// the lock, and a paused machine cannot tell that it was paused, because its clocks stood still too. So the gateway
/// that goes on writing decides. Before it takes the lock, each other gateway with clients must either show life, and
/// so have had its turn, or be marked in the header as <i>passed over</i>. A gateway reads the header whenever it takes
/// the lock, and drops what its connections have sent if it finds its mark. Used on the client's loop.
/// <code>
/// the header's attribute "passed_over": a u64 for each marked <see cref="VolumeOpener.Session"/>
/// </code>
/// </summary>
/// <param name="gateway">This gateway.</param>
/// <param name="volume">A volume that it has open.</param>
internal sealed class SilentOpeners(VolumeGateway gateway, Volume volume)
{
    public const string Attribute = "passed_over";

    // The first sign of life may have been sent before the gateway froze. By the second it has read its sockets.
    private const int BeatsOfProof = 2;

    // By session: the count of signs of life at which an opener that is in doubt has proved to be alive.
    private readonly Dictionary<ulong, long> _proofs = [];
    private VolumeOpener[] _others = []; // those with clients and without a mark, as the header was last read
    private readonly HashSet<ulong> _late = []; // in doubt because they have missed a sign of life
    private bool _hasNewClient;
    private bool _isLooking;
    private bool _isClearing;

    /// <summary>A silent gateway was marked.</summary>
    public Action? Marked { get; set; }

    private VolumeLockTimes Times => gateway.Store.LockTimes;

    private long Pool => volume.Info.PoolId;

    /// <summary>A client has come, perhaps from a gateway that has frozen just now. The header is read next.</summary>
    public void OnClientAdded() => _hasNewClient = true;

    /// <summary>The header was read.</summary>
    public void Know(VolumeOpeners openers, byte[]? marks)
    {
        _others =
            openers.All.Count < 2
                ? []
                :
                [
                    .. openers.All.Where(other =>
                        other.Snapshot == 0
                        && other.Gateway != gateway.Name
                        && other.ClientCount > other.AbsentCount
                        && !SessionsOf(marks).Contains(other.Session)
                    ),
                ];
        foreach (ulong gone in _proofs.Keys.Where(session => !openers.Contains(session)).ToArray())
        {
            _proofs.Remove(gone);
            _late.Remove(gone);
        }

        bool hasDoubts = _hasNewClient && _others.Length > 0;
        _hasNewClient = false;
        if (hasDoubts)
        {
            Array.ForEach(_others, Doubt);
            if (volume.Lock is { Lease: null } exclusive)
            {
                exclusive.Retake(); // the client may have been here before it went to the other gateway
            }
        }
    }

    /// <summary>Marks the openers that are silent, and says whether the lock may be taken.</summary>
    public async ValueTask<bool> AreSettledAsync(VolumeHead head)
    {
        Know(head.Openers, head.PackedPassedOver);
        bool areSettled = true;
        foreach (VolumeOpener other in _others)
        {
            bool isOwner = other.LockOwner == head.Lock?.Owner;
            if (await TryMarkAsync(other, looksForEnd: !isOwner) || gateway.Peers.BeatsOf(Pool, other) is not { } beats)
            {
                continue;
            }

            if (beats.Silence > 2 * Times.Beat)
            {
                Doubt(other);
                _late.Add(other.Session);
            }
            else if ((isOwner || volume.Lock!.Lease is not null) && !_late.Contains(other.Session))
            {
                // An owner hands the lock over after its writes. A multipath host waits for seconds before it repeats
                // a request, and by then the silence is known.
                _proofs.Remove(other.Session);
            }

            // An owner is asked for the lock, or fenced. If it was late, its proof is awaited when the lock is free.
            bool hasProof = beats.Count >= _proofs.GetValueOrDefault(other.Session);
            areSettled &= isOwner || hasProof;
            if (hasProof)
            {
                _late.Remove(other.Session);
            }
        }

        return areSettled;
    }

    /// <summary>This gateway has shown a sign of life: goes on watching the others, and marks the silent ones if it
    /// holds the lock. Nobody waits for that.</summary>
    public void OnBeaten()
    {
        foreach (VolumeOpener other in _others)
        {
            _ = gateway.Peers.BeatsOf(Pool, other);
        }

        if (!_isLooking && _others.Length > 0 && volume.Lock?.State == VolumeLockState.Held)
        {
            _isLooking = true;
            volume.Failures.Watch(LookAsync());
        }
    }

    /// <summary>Whether the header, as it was last read, has a new mark for this gateway. The mark is then removed, so
    /// that the clients which come later are not doubted.</summary>
    public bool TryTakeOwnMark()
    {
        if (_isClearing || !SessionsOf(volume.Info.PackedPassedOver).Contains(volume.Session))
        {
            return false;
        }

        _isClearing = true;
        volume.Failures.Watch(ClearAsync(volume.Session));
        return true;
    }

    private static ReadOnlySpan<ulong> SessionsOf(byte[]? packed) => MemoryMarshal.Cast<byte, ulong>(packed.AsSpan());

    private void Doubt(VolumeOpener other) =>
        _proofs[other.Session] = (gateway.Peers.BeatsOf(Pool, other)?.Count ?? 0) + BeatsOfProof;

    private async Task LookAsync()
    {
        try
        {
            foreach (VolumeOpener other in _others)
            {
                await TryMarkAsync(other, looksForEnd: false);
            }
        }
        catch (Exception e) when (ClusterFailure.Is(e))
        {
            // The next sign of life looks again.
        }
        finally
        {
            _isLooking = false;
        }
    }

    // The question whether a gateway has ended takes a second if its machine is silent, so it never delays a mark.
    private async ValueTask<bool> TryMarkAsync(VolumeOpener other, bool looksForEnd)
    {
        TimeSpan silence = await gateway.Peers.SilenceOfAsync(Pool, other);
        bool isSilent = silence >= LockLease.TermOf(Times);
        if (
            !isSilent && !(looksForEnd && silence > Times.Beat && await gateway.Peers.HasEndedAsync(volume.Info, other))
        )
        {
            return false;
        }

        VolumeOpeners listed = await ChangeAsync(sessions => sessions.Union([other.Session]));
        if (isSilent && listed.Contains(other.Session))
        {
            gateway.Peers.TellOfChange(volume.Info with { Openers = listed });
            Marked?.Invoke();
        }

        return true;
    }

    private async Task ClearAsync(ulong session)
    {
        try
        {
            await ChangeAsync(sessions => sessions.Except([session]));
        }
        catch (Exception e) when (ClusterFailure.Is(e))
        {
            // The mark stays, and counts again when the header is next read.
        }
        finally
        {
            _isClearing = false;
        }
    }

    // Returns who has the volume open.
    private async ValueTask<VolumeOpeners> ChangeAsync(Func<ulong[], IEnumerable<ulong>> change)
    {
        VolumeInfo info = volume.Info;
        ResultCode result;
        VolumeHead head;
        byte[] marks;
        do
        {
            head = await new VolumeLockSteps(gateway.Client, info).ReadAsync(default);
            ulong[] after = [.. change(SessionsOf(head.PackedPassedOver).ToArray()).Where(head.Openers.Contains)];
            ObjectOperation operation = new ObjectOperation()
                .Add(OperationCode.AssertExists)
                .AddAttribute(OperationCode.CompareAttribute, Attribute, head.PackedPassedOver);
            marks = MemoryMarshal.AsBytes(after.AsSpan()).ToArray();
            VolumeHeaders.Put(operation, Attribute, marks);
            result = await gateway.Client.TryRunAsync(
                info.PoolId,
                info.HeaderObject,
                operation,
                default,
                evenIfFull: true,
                isRepeatable: true
            );
        } while (result == ResultCode.GuardFailed);

        // OSDs of release 1.5 refuse the attribute to tenants, whose writes must not stop during an upgrade.
        bool isTooEarly =
            result == ResultCode.NotPermitted && gateway.Client.Map!.Level < Cluster.FormatLevel.SecondPlaces;
        ObjectCalls.ThrowUnless(
            result == ResultCode.Ok || isTooEarly,
            result,
            $"mark a silent gateway in the header of volume {info.Name}"
        );
        Know(head.Openers, marks);
        return head.Openers;
    }
}

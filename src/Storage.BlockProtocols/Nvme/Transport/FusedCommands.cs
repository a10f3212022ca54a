using Storage.Reactor;

namespace Storage.Nvme;

/// <summary>Pairs each fused Compare of one queue with its Write. The specification wants the two to be neighbours, but
/// ESXi sends other commands between them, so a Compare waits for some time.</summary>
internal sealed class FusedCommands(NvmeConnection connection)
{
    private const int MostWaiting = 8;

    private readonly List<(NvmeRequest Compare, TimeSpan Since)> _waiting = [];
    private ILoopTimer? _timer;

    /// <summary>Takes a command that has a fuse flag.</summary>
    /// <returns>The Compare of a pair that is complete now, which may carry a refusal. Null if the command waits, or
    /// has been answered.</returns>
    public NvmeRequest? Add(NvmeRequest request)
    {
        if (request.Command.Fuse == NvmeCommand.FusedFirst)
        {
            if (_waiting.Count == MostWaiting)
            {
                TakeAt(0).Complete(NvmeStatus.FusedCommandMissing);
            }

            _waiting.Add((request, connection.Server.Loop.Now));
            Watch();
            return null;
        }

        if (_waiting.Count == 0)
        {
            request.Complete(NvmeStatus.FusedCommandMissing);
            return null;
        }

        // The newest comes first: an older Compare of the same blocks may have lost its Write.
        int index = _waiting.Count - 1;
        while (index >= 0 && !HaveSameRange(_waiting[index].Compare.Command, request.Command))
        {
            index--;
        }

        NvmeRequest compare = TakeAt(index >= 0 ? index : _waiting.Count - 1);
        (compare.Second, request.First) = (request, compare);
        if (
            index < 0
            || compare.Command.Opcode != (byte)IoOpcode.Compare
            || request.Command.Opcode != (byte)IoOpcode.Write
        )
        {
            compare.Refusal = request.Refusal = NvmeStatus.InvalidField;
        }

        return compare;
    }

    /// <summary>Forgets a Compare that waits for its Write.</summary>
    /// <returns>False if it does not wait here.</returns>
    public bool Remove(NvmeRequest request) => _waiting.RemoveAll(waiting => waiting.Compare == request) > 0;

    /// <summary>Forgets all, because the connection has ended.</summary>
    public void Clear()
    {
        _timer?.Cancel();
        _waiting.Clear();
    }

    private static bool HaveSameRange(in NvmeCommand one, in NvmeCommand other) =>
        one.FirstBlock == other.FirstBlock && one.BlockCount == other.BlockCount;

    private NvmeRequest TakeAt(int index)
    {
        NvmeRequest compare = _waiting[index].Compare;
        _waiting.RemoveAt(index);
        return compare;
    }

    private void Watch() =>
        _timer ??= connection.Server.Loop.Schedule(
            connection.Server.Options.FusedTimeout,
            static fused => ((FusedCommands)fused!).EndOverdue(),
            this
        );

    private void EndOverdue()
    {
        _timer = null;
        NvmeServer server = connection.Server;
        while (_waiting.Count > 0 && server.Loop.Now - _waiting[0].Since >= server.Options.FusedTimeout)
        {
            TakeAt(0).Complete(NvmeStatus.FusedCommandMissing);
        }

        if (_waiting.Count > 0)
        {
            Watch();
        }
    }
}

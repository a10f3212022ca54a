using System.Diagnostics.CodeAnalysis;
using Storage.Invariants;

namespace Storage.Client;

public sealed partial class ObjectClient
{
    /// <summary>Asserts what must hold between events: operations of a PG leave in the order of issue, and the budget
    /// knows what is under way.</summary>
    /// <exception cref="InvariantException">It does not.</exception>
    public void CheckInvariants()
    {
        int all = 0,
            admitted = 0,
            unsent = 0;
        long bytes = 0;
        HashSet<GroupLane>? waiting = null;
        for (PendingOperation? operation = _issued.First; operation is not null; operation = operation.Next)
        {
            all++;
            admitted += operation.Admitted ? 1 : 0;
            bytes += operation.Admitted ? operation.Cost : 0;
            if (operation.SentOn is null)
            {
                unsent++;
                if (operation is { Lane: { } lane, IsDirect: false })
                {
                    (waiting ??= []).Add(lane);
                }
            }
            else
            {
                Invariant.Holds(operation.Lane is not null, "an operation was sent that belongs to no PG");
                Invariant.Holds(
                    operation.IsDirect || waiting is null || !waiting.Contains(operation.Lane),
                    "an operation was sent before an earlier one of its PG"
                );
            }
        }

        Invariant.Holds(
            all == _operations.Count,
            "an operation is under way and not in the order of issue, or the other way round"
        );
        Invariant.Holds(unsent == _unsent, "the number of operations that must be sent is wrong");
        Invariant.Holds(admitted == _admitted && bytes == _bytesInFlight, "the budget does not know what is under way");
        foreach (GroupLane lane in _lanes.Values)
        {
            Invariant.Holds(lane.Unsent <= lane.Operations, "a PG must send more operations than it has");
            Invariant.Holds(
                lane.Session is null || ReferenceEquals(lane.Session, _sessions.GetValueOrDefault(lane.Primary)),
                "a PG's next operation would go to a session that has ended"
            );
        }
    }

    /// <summary>Whether a write was sent to a tier and has no answer yet.</summary>
    /// <param name="tier">The tier's pool id.</param>
    [Experimental(NoPromise.Id)]
    public bool HasUnansweredWrite(long tier) =>
        _operations.Values.Any(one =>
            one is { IsCounted: true, Operation.IsWrite: true } && one.Lane?.Group.Pool == tier
        );
}

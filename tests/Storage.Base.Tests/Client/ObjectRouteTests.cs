using FsCheck;
using FsCheck.Fluent;
using FsCheck.Xunit;
using Storage.Cluster;
using Storage.Messaging;
using Xunit;

namespace Storage.Client.Tests;

public sealed class ObjectRouteTests
{
    private const long Directory = 1;
    private const int Operations = 20;

    [Fact]
    public void A_route_that_is_astray_pauses_before_it_asks_the_directory_but_follows_the_answer_at_once()
    {
        var route = new ObjectRoute();
        var write = new PendingOperation(null!)
        {
            Sequence = 1,
            Operation = new ObjectOperation().Add(OperationCode.Create),
        };
        route.Join(write);
        var pauses = new List<bool>();
        for (ulong i = 0; i < 8; i++)
        {
            Assert.True(route.TryDepart(write, Epoch.None));
            route.OnRefused(write, i % 2 == 0 ? new ObjectPlace(2, 10 + i) : default, Epoch.None);
            pauses.Add(route.NeedsPause);
        }

        Assert.Equal([false, false, false, true, false, true, false, true], pauses);
    }

    [Property(MaxTest = 200)]
    public Property Operations_on_an_object_that_keeps_moving_are_done_once_and_no_write_changes_its_place_in_line() =>
        Prop.ForAll(Gen.Choose(1, int.MaxValue).ToArbitrary(), seed =>
        {
            var random = new Random(seed);
            var route = new ObjectRoute();
            var home = new ObjectPlace(Directory, 10);
            var done = new List<PendingOperation>();

            // Each tier keeps the order of its requests and of its answers; nothing orders two tiers.
            Queue<PendingOperation>[] requests = [new(), new(), new(), new()];
            Queue<(PendingOperation Operation, bool IsDone, ObjectPlace Place)>[] answers =
            [
                new(),
                new(),
                new(),
                new(),
            ];
            ulong issued = 0;
            for (int i = 0; i < 20_000 && (issued < Operations || !route.IsEmpty); i++)
            {
                (int tier, int action) = (random.Next(1, 4), random.Next(12));
                if (action == 0 && i < 500)
                {
                    home = new ObjectPlace(tier, home.Generation + 1);
                }
                else if (action == 1 && issued < Operations)
                {
                    OperationCode code = random.Next(2) == 0 ? OperationCode.Stat : OperationCode.Create;
                    route.Join(
                        new PendingOperation(null!) { Sequence = ++issued, Operation = new ObjectOperation().Add(code) }
                    );
                }
                else if (action < 7 && requests[tier].TryDequeue(out PendingOperation? request))
                {
                    bool isHere =
                        request.Place == home || (request.Place == default(ObjectPlace) && home.Pool == Directory);
                    done.AddRange(isHere ? [request] : []);
                    answers[tier]
                        .Enqueue(
                            (request, isHere, isHere || (tier == Directory && home.Pool != tier) ? home : default)
                        );
                }
                else if (
                    answers[tier].TryDequeue(out (PendingOperation Operation, bool IsDone, ObjectPlace Place) answer)
                )
                {
                    Deliver(route, answer.Operation, answer.IsDone, answer.Place);
                }

                while (route.FirstWaiting is { } next && route.TryDepart(next, Epoch.None))
                {
                    requests[Math.Max(Directory, next.Place!.Value.Pool)].Enqueue(next);
                }
            }

            Assert.Equal(Enumerable.Range(1, Operations), done.Select(one => (int)one.Sequence).Order());
            foreach ((int index, PendingOperation write) in done.Index().Where(one => one.Item.Operation!.IsWrite))
            {
                Assert.All(done[..index], earlier => Assert.True(earlier.Sequence < write.Sequence));
                Assert.Equal(index + 1, (int)write.Sequence);
            }
        });

    private static void Deliver(ObjectRoute route, PendingOperation operation, bool isDone, ObjectPlace place)
    {
        if (isDone)
        {
            route.OnAnswered(operation, place);
            route.Leave(operation);
        }
        else
        {
            route.OnRefused(operation, place, Epoch.None);
        }
    }
}

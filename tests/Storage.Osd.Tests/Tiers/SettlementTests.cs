using FsCheck;
using FsCheck.Fluent;
using FsCheck.Xunit;
using Storage.Messaging;
using Xunit;

namespace Storage.Osd.Tests;

public sealed class SettlementTests
{
    private const long Directory = 1;

    [Property(MaxTest = 300)]
    public Property Settlers_that_race_with_movers_and_clients_keep_the_copy_that_counts_and_end_at_rest() =>
        Prop.ForAll(Gen.Choose(1, int.MaxValue).ToArbitrary(), seed =>
        {
            var random = new Random(seed);
            var tiers = new Tiers();
            var actors = new List<IEnumerator<bool>>();
            for (int i = random.Next(200); i > 0; i--)
            {
                // An actor that is not picked any more has died; one that is picked after a long time was only slow.
                if (actors.Count == 0 || random.Next(5) == 0)
                {
                    actors.Add(tiers.Begin(random).GetEnumerator());
                }

                int next = random.Next(4) == 0 ? random.Next(actors.Count) : actors.Count - 1;
                if (!actors[next].MoveNext())
                {
                    actors.RemoveAt(next);
                }

                tiers.AssertThatClientsFindTheData();
            }

            Assert.InRange(tiers.Settle().Take(20).Count(), 0, 19);
            tiers.AssertThatClientsFindTheData();
            tiers.AssertAtRest();
        });

    [Fact]
    public void A_copy_that_was_handed_over_outlives_the_loss_of_its_stub()
    {
        var place = new ObjectPlace(3, 77);
        var records = new SortedDictionary<long, TierRecord>
        {
            [Directory] = default,
            [2] = new() { Forward = place },
            [3] = new() { Generation = place.Generation, IsArriving = true },
        };
        var settlement = new Settlement(Directory, records, []);
        while (settlement.Next() is var (tier, swap, _))
        {
            settlement.Apply(tier, swap);
        }

        Assert.Equal([TierRecord.StubTo(place), default, TierRecord.At(place.Generation)], records.Values);
    }

    /// <summary>One object in three tiers. Actors pause wherever a real one waits for an answer.</summary>
    private sealed class Tiers
    {
        private readonly SortedDictionary<long, TierRecord> _records = new()
        {
            [Directory] = default,
            [2] = default,
            [3] = default,
        };

        private readonly int[] _data = new int[4]; // by tier: the number of the last write, or 0 for none
        private int _written; // what a client must read
        private int _lastNumber = 10;

        public IEnumerable<bool> Begin(Random random) =>
            random.Next(7) switch
            {
                0 => Settle(),
                1 => Place(random.Next(2, 4)),
                2 => Write(removes: random.Next(2) == 0),
                3 => Write(removes: false),
                _ => Move(random.Next(1, 4)),
            };

        public IEnumerable<bool> Settle()
        {
            var settlement = new Settlement(Directory, new(_records), [.. _records.Keys.Where(t => _data[t] == 0)]);
            while (settlement.Next() is var (tier, swap, _))
            {
                yield return true;
                if (!TrySwap(tier, swap))
                {
                    yield break;
                }

                settlement.Apply(tier, swap);
            }
        }

        public void AssertThatClientsFindTheData() => Assert.Equal(_written, _data[Find()]);

        public void AssertAtRest()
        {
            long holder = Find();
            Assert.Equal(_written == 0, holder == 0);
            foreach ((long tier, TierRecord record) in _records)
            {
                Assert.True(
                    tier == holder ? record.IsAtRest
                    : tier == Directory && holder != 0 ? record.IsStub && record.Forward.Pool == holder
                    : record == default && _data[tier] == 0
                );
            }
        }

        // The tier to which a client is led; 0 for none.
        private long Find()
        {
            if (_records[Directory] is { Generation: not 0, IsArriving: false })
            {
                return Directory;
            }

            ObjectPlace place = _records[Directory].Forward;
            for (int hops = 0; place != default && hops < 3; hops++, place = _records[place.Pool].Forward)
            {
                if (_records[place.Pool].Generation == place.Generation)
                {
                    return place.Pool;
                }
            }

            return 0;
        }

        private IEnumerable<bool> Write(bool removes)
        {
            if (!removes && _records[Directory] == default)
            {
                _records[Directory] = TierRecord.At((ulong)++_lastNumber);
            }

            if (Find() is not 0 and long tier && (!removes || _data[tier] != 0))
            {
                TierRecord record = _records[tier].IsArriving
                    ? TierRecord.At(_records[tier].Generation)
                    : _records[tier];
                _records[tier] = removes && !record.OutlivesObject(tier == Directory) ? default : record;
                _data[tier] = _written = removes ? 0 : ++_lastNumber;
            }

            yield break;
        }

        private IEnumerable<bool> Place(long to)
        {
            var place = new ObjectPlace(to, (ulong)++_lastNumber);
            if (TrySwap(to, new(default, new TierRecord { Generation = place.Generation, IsArriving = true })))
            {
                yield return true;
                TrySwap(Directory, new(default, TierRecord.StubTo(place)));
            }
        }

        private IEnumerable<bool> Move(long to)
        {
            long from = Find();
            TierRecord known = _records.GetValueOrDefault(from);
            TierRecord stub = TierRecord.StubTo(new ObjectPlace(from, known.Generation));
            if (from == to || !known.IsAtRest || _data[from] == 0 || (from != Directory && _records[Directory] != stub))
            {
                yield break;
            }

            var target = new ObjectPlace(to, (ulong)++_lastNumber);
            TierRecord leaving = known with { Leaving = target.Generation };
            TierRecord before = to == Directory ? stub : default;
            TierRecord arriving = before with { Generation = target.Generation, IsArriving = true };
            int copied = 0;
            Func<bool>[] steps =
            [
                () => TrySwap(from, new(known, leaving)),
                () => TrySwap(to, new(before, arriving)),
                () => _records[to] == arriving && (_data[to] = copied = _data[from]) != 0,
                () => _data[from] == copied && TrySwap(from, new(leaving, new TierRecord { Forward = target })),
            ];
            foreach (bool step in steps.TakeWhile(step => step()).Select(_ => true).Concat(Settle()))
            {
                yield return step;
            }
        }

        private bool TrySwap(long tier, RecordSwap swap)
        {
            if (_records[tier] != swap.Expected || (swap.OnlyIfEmpty && _data[tier] != 0))
            {
                return false;
            }

            _data[tier] = swap.Next.Generation == swap.Expected.Generation ? _data[tier] : 0;
            _records[tier] = swap.Next;
            return true;
        }
    }
}

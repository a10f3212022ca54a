using Storage.Nfs;
using Storage.Tests.Kit.Tools;
using Xunit;

namespace Storage.Shares.Tests;

public sealed class LockRangeTests
{
    private const int Bytes = 24;

    [Theory]
    [InlineData(0UL)]
    [InlineData(ulong.MaxValue - Bytes + 1)]
    public void LocksAgreeWithAModelOfSingleBytesAndStayMerged(ulong first)
    {
        foreach (int seed in Effort.SeedsOfEveryRun(20))
        {
            var random = new Random(seed);
            var file = new OpenFile(FileHandle.Root);
            var client = new Nfs4Client(1, new("client", "client", 1), 0, "host", ShareWorld.Lease);
            LockState[] owners =
            [
                .. "abc".Select(name => new LockState(new OpenState(client, file, "open"), $"{name}")),
            ];
            bool?[][] isExclusive = [.. owners.Select(_ => new bool?[Bytes])];
            for (int step = 0; step < 500; step++)
            {
                (int who, int from, bool excludes) = (
                    random.Next(owners.Length),
                    random.Next(Bytes),
                    random.Next(3) == 0
                );
                int end = random.Next(from, Math.Min(Bytes, from + 8)) + 1;
                var range = new LockedRange(first + (ulong)from, first + (ulong)end - 1, excludes);
                bool conflicts = isExclusive
                    .Where((_, other) => other != who)
                    .Any(held => held[from..end].Any(one => one == true || (one == false && excludes)));
                Assert.Equal(conflicts, file.FindConflict(client, owners[who].Owner, range) is not null);
                bool locks = !conflicts && random.Next(3) > 0;
                (locks ? file.Lock : (Action<LockState, LockedRange>)file.Unlock)(owners[who], range);
                isExclusive[who].AsSpan(from..end).Fill(locks ? excludes : null);

                int runs = isExclusive.Sum(held =>
                    held.Where((one, at) => one is not null && (at == 0 || held[at - 1] != one)).Count()
                );
                Assert.Equal((runs, runs), (file.LockedRanges, client.Ranges));
            }
        }
    }
}

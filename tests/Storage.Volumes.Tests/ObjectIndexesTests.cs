using Xunit;

namespace Storage.Volumes.Tests;

public sealed class ObjectIndexesTests
{
    [Theory]
    [InlineData(700)]
    [InlineData(100_000)]
    [InlineData(1L << 34)]
    public void NextFindsWhatASortedSetFinds(long range)
    {
        var random = new Random((int)(range % 1000) + 1);
        var indexes = new ObjectIndexes();
        var model = new SortedSet<long>();
        Assert.Equal(range, indexes.Next(0, range));
        for (int i = 0; i < 2000; i++)
        {
            long added = random.NextInt64(range);
            indexes.Add(added);
            model.Add(added);
            Assert.Equal(model.Count, indexes.Count);
            long from = random.NextInt64(range),
                end = random.NextInt64(from, range + 1);
            SortedSet<long> view = model.GetViewBetween(from, Math.Max(from, end - 1));
            Assert.Equal(end > from && view.Count > 0 ? view.Min : end, indexes.Next(from, end));
        }

        var all = new List<long>();
        for (long at = indexes.Next(0, long.MaxValue); at < long.MaxValue; at = indexes.Next(at + 1, long.MaxValue))
        {
            all.Add(at);
        }

        Assert.Equal(model, all);
    }
}

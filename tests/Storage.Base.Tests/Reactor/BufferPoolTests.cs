using Storage.Reactor;
using Storage.Tests.Kit.Tools;
using Xunit;

namespace Storage.Reactor.Tests;

/// <summary>Buffers that go out and come back.</summary>
public sealed class BufferPoolTests
{
    [Fact]
    public void Threads_that_end_take_no_buffers_with_them()
    {
        const int Threads = 200;
        var made = new HashSet<PageBuffer>();
        for (int i = 0; i < Threads; i++)
        {
            var thread = new Thread(() =>
            {
                PageBuffer buffer = BufferPool.Shared.Rent(32 << 10);
                made.Add(buffer);
                buffer.Release();
            });
            thread.Start();
            thread.Join();
        }

        // Two would do, but other tests use this pool at the same time.
        Assert.InRange(made.Count, 1, Threads / 2);
    }

    [Fact]
    public void Threads_never_get_the_same_buffer_and_none_is_lost()
    {
        // Little: some are given back to the system meanwhile.
        var pool = new BufferPool(idleBudget: 48 * PageBuffer.PageSize);
        Exception? failed = null;
        Thread[] threads = [.. Enumerable.Range(0, 4).Select(id => new Thread(() => Use(pool, id, ref failed)))];
        Array.ForEach(threads, thread => thread.Start());
        Array.ForEach(threads, thread => thread.Join());
        Assert.Null(failed);
        Assert.Equal(0, pool.Outstanding);
    }

    [Theory]
    [InlineData(64 << 20)]
    [InlineData(0)]
    public void Two_buffers_of_half_a_huge_page_lie_beside_each_other(long idleBudget)
    {
        var pool = new BufferPool(idleBudget);
        PageBuffer[] buffers = [.. Enumerable.Range(0, 6).Select(_ => pool.Rent(1 << 20))];
        for (int i = 0; i < buffers.Length; i++)
        {
            buffers[i].Span.Fill((byte)(i + 1));
        }

        Assert.All(buffers, buffer => Assert.Equal(0, buffer.Address % (1 << 20)));
        Assert.All(Enumerable.Range(0, buffers.Length), i =>
            Assert.Equal(-1, buffers[i].Span.IndexOfAnyExcept((byte)(i + 1)))
        );
        Array.ForEach(buffers, buffer => buffer.Release());
        Assert.Equal(0, pool.Outstanding);
    }

    [Theory]
    [InlineData(256 << 10, 2 << 20)]
    [InlineData(2 << 20, 4 << 10)]
    public void What_an_earlier_load_has_left_gives_way_to_the_present_one(int earlier, int present)
    {
        const int Budget = 8 << 20;
        var pool = new BufferPool(Budget);
        Cycle(earlier, 2 * Budget / earlier);
        Assert.Equal(Budget, pool.IdleBytes);
        Assert.True(Cycle(present, 3).SetEquals(Cycle(present, 3)));
        Assert.InRange(pool.IdleBytes, Budget / 2, Budget);

        HashSet<PageBuffer> Cycle(int size, int count)
        {
            List<PageBuffer> held = [.. Enumerable.Range(0, count).Select(_ => pool.Rent(size))];
            held.ForEach(buffer => buffer.Release());
            return [.. held];
        }
    }

    [Fact]
    public void Going_out_and_coming_back_allocates_nothing()
    {
        var pool = new BufferPool();
        var held = new PageBuffer[32];
        Allocations.AssertNone(Cycle);

        void Cycle()
        {
            for (int i = 0; i < held.Length; i++)
            {
                held[i] = pool.Rent(4096 << (i % 3));
            }

            foreach (PageBuffer buffer in held)
            {
                buffer.Release();
            }
        }
    }

    private static void Use(BufferPool pool, int id, ref Exception? failed)
    {
        try
        {
            var random = new Random(id);
            var held = new List<PageBuffer>();
            for (int i = 0; i < 50_000; i++)
            {
                if (held.Count == 0 || (held.Count < 20 && random.Next(2) == 0))
                {
                    PageBuffer buffer = pool.Rent(random.Next(2) == 0 ? 4096 : 8192);
                    buffer.Span[0] = (byte)id;
                    held.Add(buffer);
                }
                else
                {
                    int at = random.Next(held.Count);
                    Assert.Equal((byte)id, held[at].Span[0]);
                    held[at].Release();
                    held.RemoveAt(at);
                }
            }

            held.ForEach(buffer => buffer.Release());
        }
        catch (Exception error)
        {
            Volatile.Write(ref failed, error);
        }
    }

    [Fact]
    public void WhatABurstHasLeftIsFreedWhileASmallerLoadGoesOn()
    {
        const int Size = 64 << 10;
        var pool = new BufferPool();
        RentAtOnce(10);
        Assert.Equal(0, pool.FreeUnused());

        PageBuffer[] steady = RentAtOnce(3);
        Assert.Equal(7 * Size, pool.FreeUnused());
        Assert.Equal(3 * Size, pool.IdleBytes);

        Assert.Empty(RentAtOnce(3).Except(steady));
        Assert.Equal(0, pool.FreeUnused());

        PageBuffer[] RentAtOnce(int count)
        {
            PageBuffer[] buffers = [.. Enumerable.Range(0, count).Select(_ => pool.Rent(Size))];
            Array.ForEach(buffers, buffer => buffer.Release());
            return buffers;
        }
    }

    [Fact]
    public void IdleBuffersAreGivenBackAndThoseInUseAreNot()
    {
        var pool = new BufferPool();
        PageBuffer used = pool.Rent(1 << 20);
        used.Span.Fill(7);
        PageBuffer[] idle =
        [
            .. Enumerable.Range(12, 13).SelectMany(order => new[] { pool.Rent(1 << order), pool.Rent(1 << order) }),
        ];
        foreach (PageBuffer buffer in idle)
        {
            buffer.Release();
        }

        Assert.InRange(pool.IdleBytes, 32 << 20, 64 << 20);
        pool.Trim();
        Assert.Equal(0, pool.IdleBytes);
        Assert.Equal(-1, used.Span.IndexOfAnyExcept((byte)7));
        used.Release();
        PageBuffer again = pool.Rent(1 << 20);
        Assert.Same(used, again);
        again.Release();
        Assert.Equal(0, pool.Outstanding);
    }
}

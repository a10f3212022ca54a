using Storage.Gateway;
using Storage.Nbd;
using Xunit;

namespace Storage.Nbd.Tests;

public sealed class RequestMemoryTests
{
    [Fact]
    public void SmallRequestsNeverWaitForLargeOnesAndLargeOnesWaitInTurn()
    {
        var shared = new RequestMemory(100);
        var resumed = new List<int>();
        ConnectionMemory[] all =
        [
            .. Enumerable.Range(0, 4).Select(i => new ConnectionMemory(shared, 10, 150, () => resumed.Add(i))),
        ];
        Assert.True(all[0].TryTake(90)); // 10 of its own
        Assert.False(all[1].TryTake(60));
        Assert.False(all[2].TryTake(15)); // would fit, but its turn has not come
        Assert.True(all[3].TryTake(10));
        Assert.False(all[3].TryTake(1));
        Assert.Equal((80, true), (shared.Lent, shared.IsShort));
        Assert.Empty(resumed);
        all[0].Give(90);
        Assert.Equal([1, 2, 3], resumed);
        Assert.True(all[1].TryTake(60));
        Assert.True(all[2].TryTake(15));
        Assert.True(all[3].TryTake(1));
        Assert.Equal(56, shared.Lent);
        all[1].Give(60);
        all[2].Give(15);
        all[3].Give(1);
        all[3].Give(10);
        Assert.Equal(0, shared.Lent);
    }

    [Fact]
    public void AConnectionThatGoesWhileItWaitsHoldsNobodyUp()
    {
        var shared = new RequestMemory(100);
        bool resumed = false;
        var first = new ConnectionMemory(shared, 0, 1000, () => { });
        var gone = new ConnectionMemory(shared, 0, 1000, () => Assert.Fail("it is gone"));
        var last = new ConnectionMemory(shared, 0, 1000, () => resumed = true);
        Assert.True(first.TryTake(50));
        Assert.False(gone.TryTake(100));
        Assert.False(last.TryTake(50));
        gone.Close();
        Assert.True(resumed);
        Assert.True(last.TryTake(50));
        Assert.Equal(100, shared.Lent);
    }

    [Theory]
    [InlineData(1)]
    [InlineData(2)]
    [InlineData(3)]
    public void WhateverComesTheSumsAreRightAndNobodyIsForgotten(int seed)
    {
        var random = new Random(seed);
        var shared = new RequestMemory(1000);
        var clients = new List<Client>();
        for (int i = 0; i < 8; i++)
        {
            clients.Add(new Client(shared));
        }

        for (int step = 0; step < 20_000; step++)
        {
            Client client = clients[random.Next(clients.Count)];
            if (random.Next(500) == 0)
            {
                client.Close();
                clients.Remove(client);
                clients.Add(new Client(shared));
            }
            else if (random.Next(2) == 0 && client.Waiting == 0)
            {
                client.Ask(random.Next(10) == 0 ? random.Next(1, 1000) : random.Next(1, 30));
            }
            else if (client.Held.Count > 0)
            {
                client.Answer(random.Next(client.Held.Count));
            }

            Assert.Equal(clients.Sum(known => known.Memory.Held), clients.Sum(known => known.Held.Sum()));
            Assert.InRange(shared.Lent, 0, 1000);
        }

        // Nothing is held up for ever: as long as answers go out, all requests get their turn.
        for (int i = 0; i < 10_000 && clients.Exists(client => client.Waiting > 0 || client.Held.Count > 0); i++)
        {
            clients.Find(client => client.Held.Count > 0)?.Answer(0);
        }

        Assert.DoesNotContain(clients, client => client.Waiting > 0);
        Assert.Equal(0, shared.Lent);
        Assert.False(shared.IsShort);
    }

    private sealed class Client
    {
        public Client(RequestMemory shared) => Memory = new ConnectionMemory(shared, 50, 1200, () => Ask(Waiting));

        public ConnectionMemory Memory { get; }

        public List<int> Held { get; } = [];

        public int Waiting { get; private set; }

        public void Ask(int bytes)
        {
            bool taken = Memory.TryTake(bytes);
            Waiting = taken ? 0 : bytes;
            if (taken)
            {
                Held.Add(bytes);
            }
        }

        public void Answer(int index)
        {
            int bytes = Held[index];
            Held.RemoveAt(index);
            Memory.Give(bytes);
            if (Waiting > 0 && Memory.MayTry(Waiting))
            {
                Ask(Waiting);
            }
        }

        public void Close()
        {
            Waiting = 0;
            Memory.Close();
            while (Held.Count > 0)
            {
                Answer(0);
            }
        }
    }
}

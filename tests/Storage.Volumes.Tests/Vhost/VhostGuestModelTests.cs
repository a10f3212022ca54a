using Storage.Gateway;
using Storage.Tests.Kit.Tools;
using Storage.Tests.Kit.Vhost;
using Xunit;
using static Storage.Tests.Kit.Gateway.LoopsWorld;
using static Storage.Tests.Kit.Vhost.GuestRing;

namespace Storage.Vhost.Tests;

/// <summary>One guest goes through restarts of its gateway, resets and migrations in any order. Each of its writes has
/// to succeed, and no hypervisor that it has left may write after it.</summary>
public sealed class VhostGuestModelTests
{
    [Fact]
    [Sweep]
    public void TheOnlyGuestKeepsItsDiskAndNoHypervisorThatItHasLeftWrites()
    {
        foreach (int seed in Effort.Seeds(3, 60))
        {
            using var world = new VhostWorld();
            var life = new GuestLife(world, seed);
            for (int step = 0; step < 12; step++)
            {
                life.Step();
            }

            life.BringBackAbandoned();
        }
    }

    private sealed class GuestLife
    {
        private readonly VhostWorld _world;
        private readonly VhostExport _export;
        private readonly Random _random;
        private readonly List<string> _story;
        private readonly List<VhostFrontEnd> _abandoned = []; // each holds a write without an answer
        private VhostFrontEnd _guest;
        private byte _value;
        private int _queue; // of the last write

        public GuestLife(VhostWorld world, int seed)
        {
            (_world, _export, _random, _story) = (world, world.Export("disk"), new(seed), [$"seed {seed}"]);
            _guest = NewHypervisor().Start();
            WriteOverRestart();
        }

        public void Step()
        {
            Action[] steps =
            [
                WriteOverRestart,
                MigrateIdle,
                MigrateIdleWithoutGateway,
                MigrateWithAWrite,
                MigrateWithAWriteAndReset,
                Reset,
                ResetWithoutGateway,
                BringBackAbandoned,
            ];
            Action step = steps[_random.Next(steps.Length)];
            _story.Add(step.Method.Name);
            step();
        }

        public void BringBackAbandoned()
        {
            // An abandoned hypervisor may repeat its write until the guest has written elsewhere, as it has by now.
            foreach (VhostFrontEnd old in _abandoned)
            {
                Array.ForEach(old.Connect().Start().Rings, ring =>
                    Check(ring.AvailableIndex == ring.Reaped || ring.Reap().Status == 1, "a late write was stored")
                );
                old.HangUp();
            }

            _abandoned.Clear();
            Check(_guest.Rings[0].Load(0, 4096).SequenceEqual(Pattern(4096, _value)), "the guest reads old data");
        }

        private void WriteOverRestart()
        {
            _world.Restart();
            Submit();
            ConnectAndReap();
        }

        private void MigrateIdle()
        {
            VhostFrontEnd destination = NewHypervisor();
            Array.ForEach(_guest.Rings, ring => ring.Stop());
            MoveTo(destination).HangUp();
            _guest.Start();
        }

        private void MigrateIdleWithoutGateway()
        {
            VhostFrontEnd destination = NewHypervisor();
            _world.Restart();
            MoveTo(destination).HangUp();
            Submit();
            ConnectAndReap();
        }

        private void MigrateWithAWrite()
        {
            MoveOnWithAWaitingWrite();
            ConnectAndReap();
            Submit();
            Reap();
        }

        private void MigrateWithAWriteAndReset()
        {
            MoveOnWithAWaitingWrite();
            ResetUnseen();
            _guest.Connect().Start();
            Submit();
            Reap();
        }

        private void Reset() => _guest.Reset().Start();

        private void ResetWithoutGateway()
        {
            _world.Restart();
            ResetUnseen();
            Submit();
            ConnectAndReap();
        }

        private void MoveOnWithAWaitingWrite()
        {
            VhostFrontEnd[] destinations = [.. Enumerable.Range(0, _random.Next(1, 3)).Select(_ => NewHypervisor())];
            _world.Restart();
            Submit();
            _abandoned.AddRange(destinations.Select(MoveTo));
        }

        private void ResetUnseen() => Array.ForEach(_guest.DropInflightArea().Rings, ring => ring.Clear());

        private VhostFrontEnd NewHypervisor()
        {
            VhostFrontEnd hypervisor = _world.Connect(_export, queues: 2);
            hypervisor.ReadSize();
            return hypervisor;
        }

        // Returns the source.
        private VhostFrontEnd MoveTo(VhostFrontEnd destination)
        {
            (VhostFrontEnd source, _guest) = (_guest, destination);
            source.MigrateTo(destination);
            return source;
        }

        private void Submit() => _guest.Rings[_queue = _random.Next(2)].Submit(1, Write, 0, Pattern(4096, ++_value));

        private void ConnectAndReap()
        {
            _guest.Connect().Start();
            Reap();
        }

        private void Reap() => Check(_guest.Rings[_queue].Reap().Status == 0, "the guest was shut out");

        private void Check(bool holds, string otherwise) =>
            Assert.True(holds, $"{otherwise} after: {string.Join(", ", _story)}");
    }
}

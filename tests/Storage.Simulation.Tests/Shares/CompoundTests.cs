using Storage.Files;
using Storage.Nfs;
using Storage.Simulation.Shares;
using Xunit;
using static Storage.Shares.Tests.ShareWorld;
using Code = Storage.Nfs.Nfs4Operation;

namespace Storage.Shares.Tests;

/// <summary>The calls of NFS 4 that no client of the tests sends: those of macOS and FreeBSD as their sources build
/// them, others as RFC 8881 defines them, and broken ones.</summary>
public sealed class CompoundTests
{
    private const uint ModeBit = 1 << (33 - 32);
    private const uint BornBit = 1 << (50 - 32);

    private readonly ShareWorld _world = new();

    [Theory]
    [InlineData("a write without a state", NfsStatus.BadStateId)]
    [InlineData("a write that cannot be decoded", NfsStatus.BadXdr)]
    [InlineData("a write with more data than the call", NfsStatus.BadXdr)]
    [InlineData("attributes with bytes left over", NfsStatus.BadXdr)]
    [InlineData("an operation that is not served", NfsStatus.NotSupported)]
    [InlineData("an operation that does not exist", NfsStatus.IllegalOperation)]
    [InlineData("nothing", NfsStatus.Ok)]
    public void ARemovalInOrBehindARefusedOperationDoesNotRun(string refused, NfsStatus status) =>
        _world.Run(async () =>
        {
            Nfs4Mount mount = _world.Mount("client");
            await WriteAllAsync(mount, "victim", Pattern(10));
            MountedFile file = await mount.OpenAsync(null, "other");
            using var removal = new XdrWriter();
            removal.Write((int)Code.PutRootHandle).Write((int)Code.Remove).WriteOpaque("victim"u8);

            using Nfs4Reply reply = await mount.Connection.RunAsync(request =>
            {
                request.Put(file.Handle);
                XdrWriter Write() => file.State.Write(request.Add(Code.Write)).WriteHyper(0);
                _ = refused switch
                {
                    "a write without a state" => StateId
                        .Invalid.Write(request.Add(Code.Write))
                        .WriteHyper(0)
                        .Write(2)
                        .WriteOpaque(removal.ToArray()),
                    "a write that cannot be decoded" => Write().Write(9),
                    "a write with more data than the call" => Write().Write(2).Write(1000),
                    "attributes with bytes left over" => file
                        .State.Write(request.Add(Code.SetAttributes))
                        .Write(0)
                        .WriteOpaque(removal.ToArray()),
                    "an operation that is not served" => request.Add((Code)60),
                    "an operation that does not exist" => request.Add((Code)999),
                    _ => null,
                };
                request.Put(null).Add(Code.Remove, "victim");
            });

            Assert.Equal(status, reply.Status);
            Assert.Equal(status != NfsStatus.Ok, (await mount.ListAsync(null)).Contains(("victim", 10)));
        });

    // macOS sends the time of creation to every server that lists it among its attributes.
    [Theory]
    [InlineData(Code.Open)]
    [InlineData(Code.Create)]
    [InlineData(Code.SetAttributes)]
    public void MacOsSetsTheTimeOfCreation(Code operation) =>
        _world.Run(async () =>
        {
            Nfs4Mount mount = _world.Mount("mac");
            mount.Connection.User = 501;
            MountedFile old = await mount.OpenAsync(null, "old");
            void Build(Nfs4Request request)
            {
                request.Put(operation == Code.SetAttributes ? old.Handle : null);
                XdrWriter to = request.Add(operation);
                _ = operation switch
                {
                    Code.Open => to.Write(0).Write(3).Write(0).WriteHyper(0).WriteOpaque("owner"u8).Write(1).Write(1),
                    Code.Create => to.Write((int)FileType.Directory).WriteOpaque("new"u8),
                    _ => default(StateId).Write(to),
                };
                to.Write(2).Write(0).Write(ModeBit | BornBit).Write(16).Write(0b111_101_000);
                to.WriteHyper(1_234_567_890).Write(987);
                _ = operation == Code.Open ? to.Write(0).WriteOpaque("new"u8) : to;
            }

            Assert.Equal(NfsStatus.Ok, await StatusAsync(mount, Build));

            byte[] file = await mount.LookUpAsync(null, operation == Code.SetAttributes ? "old" : "new");
            uint[] wanted = [2, 0, ModeBit | BornBit, 16, 0b111_101_000, 0, 1_234_567_890, 987];
            Assert.Equal(wanted, await AttributesAsync(mount, file, 0, ModeBit | BornBit));
            mount.Connection.User = 502;
            NfsStatus ofAnother = await StatusAsync(mount, request =>
                default(StateId)
                    .Write(request.Put(file).Add(Code.SetAttributes))
                    .Write(2)
                    .Write(0)
                    .Write(BornBit)
                    .Write(12)
                    .WriteHyper(1)
                    .Write(0)
            );
            Assert.Equal(NfsStatus.NotPermitted, ofAnother);
            await _world.CheckAsync();
        });

    [Fact]
    public void TheAttributesThatLinuxNeverAsksForHaveTheirValues() =>
        _world.Run(async () =>
        {
            // named_attr, unique_handles, cansettime, chown_restricted and homogeneous; no_trunc
            const uint First = (1 << 7) | (1 << 9) | (1 << 15) | (1 << 18) | (1 << 26);
            const uint Second = 1 << (34 - 32);
            uint[] wanted = [2, First, Second, 24, 0, 1, 1, 1, 1, 1];
            Assert.Equal(wanted, await AttributesAsync(_world.Mount("client"), null, First, Second));
        });

    [Fact]
    public void FreeBsdAsksForAPersistentSessionWithABackChannelAndGetsAPlainOne() =>
        _world.Run(async () =>
        {
            using Nfs4Reply known = await AloneAsync(Code.ExchangeId, to =>
            {
                const uint WithAndWithoutPnfs = 0x3_0000;
                to.WriteHyper(1).WriteOpaque("host"u8).Write(WithAndWithoutPnfs).Write(0);
                to.Write(1).WriteOpaque("freebsd.org"u8).WriteOpaque("FreeBSD"u8).WriteHyper(1_293_840_000).Write(0);
            });
            (ulong client, uint sequence) = (known.Skip(Code.ExchangeId).ReadUInt64(), known.Results.ReadUInt32());
            Assert.Equal(0x1_0000u, known.Results.ReadUInt32());

            using Nfs4Reply created = await AloneAsync(Code.CreateSession, to =>
            {
                to.WriteHyper(client).Write(sequence).Write(3);
                to.Write(0).Write(1_800_000).Write(1_800_000).Write(4096).Write(20).Write(64).Write(0);
                to.Write(0).Write(10_000).Write(10_000).Write(4096).Write(4).Write(8).Write(0);
                WriteCallback(to);
            });
            byte[] session = created.Skip(Code.CreateSession).ReadFixed(16).Span.ToArray();
            uint[] fore = [0, RpcLimits.LongestRecord, RpcLimits.LongestRecord, 4096, 20, 64, 0];
            Assert.Equal([sequence, 0, .. fore, 0, 10_000, 10_000, 4096, 4, 8, 0], RestOf(created.Results));

            // A new connection may ask for the fore channel or both, and gets the fore channel.
            using Nfs4Reply bound = await AloneAsync(Code.BindConnection, to =>
                to.WriteFixed(session).Write(3).Write(false)
            );
            Assert.Equal(session, bound.Skip(Code.BindConnection).ReadFixed(16).Span.ToArray());
            Assert.Equal([1, 0], RestOf(bound.Results));
        });

    [Theory]
    [InlineData(Code.Verify, 10, NfsStatus.Ok)]
    [InlineData(Code.Verify, 9, NfsStatus.NotSame)]
    [InlineData(Code.VerifyDifferent, 9, NfsStatus.Ok)]
    [InlineData(Code.VerifyDifferent, 10, NfsStatus.Same)]
    public void AWriteMayDependOnTheFilesSize(Code condition, long size, NfsStatus status) =>
        _world.Run(async () =>
        {
            Nfs4Mount mount = _world.Mount("client");
            MountedFile file = await mount.OpenAsync(null, "log");
            await mount.WriteAsync(file, 0, Pattern(10));

            NfsStatus seen = await StatusAsync(mount, request =>
            {
                request.Put(file.Handle).Add(condition).Write(1).Write(1 << 4).Write(8).WriteHyper(size);
                file.State.Write(request.Add(Code.Write)).WriteHyper(10).Write(0).WriteOpaque(Pattern(5, 2));
                request.Add(Code.Commit).WriteHyper(0).Write(0);
            });

            Assert.Equal(status, seen);
            byte[] wanted = [.. Pattern(10), .. status == NfsStatus.Ok ? Pattern(5, 2) : []];
            Assert.Equal(wanted, await ReadAllAsync(mount, file));
        });

    [Fact]
    public void ThePublicHandleIsTheRootAndItsFilesHaveOneFlavor() =>
        _world.Run(async () =>
        {
            Nfs4Mount mount = _world.Mount("client");
            await WriteAllAsync(mount, "f", Pattern(1));

            using Nfs4Reply reply = await mount.Connection.RunAsync(request =>
            {
                WriteCallback(request.Add(Code.ControlBackChannel));
                request.Add(Code.PutPublicHandle);
                request.Add(Code.SecurityInfo, "f");
            });

            Assert.Equal([1, 1], RestOf(reply.Skip(Code.SecurityInfo)));
        });

    [Fact]
    public void AClientLearnsWhichOfItsStatesAreValid() =>
        _world.Run(async () =>
        {
            Nfs4Mount mount = _world.Mount("client");
            (MountedFile open, MountedFile closed) = (
                await mount.OpenAsync(null, "a"),
                await mount.OpenAsync(null, "b")
            );
            StateId ended = closed.State;
            await mount.CloseAsync(closed);

            using Nfs4Reply reply = await mount.Connection.RunAsync(request =>
                ended.Write(open.State.Write(request.Add(Code.TestStateId).Write(2)))
            );

            Assert.Equal([2, 0, (uint)NfsStatus.BadStateId], RestOf(reply.Skip(Code.TestStateId)));
        });

    [Fact]
    public void AnotherRequestUnderASlotsLastNumberDoesNotGetTheKeptReply() =>
        _world.Run(async () =>
        {
            Nfs4Mount mount = _world.Mount("client");
            await WriteAllAsync(mount, "a", Pattern(1));
            await WriteAllAsync(mount, "b", Pattern(2));
            byte[] session = [];
            using Nfs4Reply first = await mount.Connection.RunAsync(request =>
            {
                const int SequenceBytes = 32;
                session = request.Writer.ToArray()[^SequenceBytes..][..16];
                request.Put(null);
            });

            Assert.Equal(NfsStatus.Ok, await RemoveAsync("a", sequence: 1));
            Assert.Equal(NfsStatus.Ok, await RemoveAsync("a", sequence: 1));
            Assert.Equal(NfsStatus.SequenceFalseRetry, await RemoveAsync("b", sequence: 1));
            Assert.Equal(NfsStatus.Ok, await RemoveAsync("b", sequence: 2));

            async Task<NfsStatus> RemoveAsync(string name, uint sequence)
            {
                const int UnusedSlot = 3;
                using var request = new Nfs4Request(1, user: 0);
                request
                    .Add(Code.Sequence)
                    .WriteFixed(session)
                    .Write(sequence)
                    .Write(UnusedSlot)
                    .Write(UnusedSlot)
                    .Write(true);
                request.Put(null).Add(Code.Remove, name);
                using var reply = new Nfs4Reply(Rent(await _world.CallAsync(request.Writer.ToArray(), Trusted)));
                return reply.Status;
            }
        });

    // A program's number, and one credential of AUTH_SYS for root.
    private static void WriteCallback(XdrWriter to) =>
        to.Write(0x4000_0000).Write(1).Write(1).Write(1_700_000_000).Write(0).WriteHyper(0).Write(0);

    private static uint[] RestOf(XdrReader from) =>
        [.. Enumerable.Range(0, (from.Bytes.Length - from.Position) / sizeof(uint)).Select(_ => from.ReadUInt32())];

    private static async Task<NfsStatus> StatusAsync(Nfs4Mount mount, Action<Nfs4Request> build)
    {
        using Nfs4Reply reply = await mount.Connection.RunAsync(build);
        return reply.Status;
    }

    private static async Task<uint[]> AttributesAsync(Nfs4Mount mount, byte[]? file, uint first, uint second)
    {
        using Nfs4Reply reply = await mount.Connection.RunAsync(request =>
            request.Put(file).Add(Code.GetAttributes).Write(2).Write(first).Write(second)
        );
        return RestOf(reply.Skip(Code.GetAttributes));
    }

    private async Task<Nfs4Reply> AloneAsync(Code operation, Action<XdrWriter> arguments)
    {
        using var request = new Nfs4Request((uint)operation, user: 0);
        arguments(request.Add(operation));
        return new Nfs4Reply(Rent(await _world.CallAsync(request.Writer.ToArray(), Trusted)));
    }
}

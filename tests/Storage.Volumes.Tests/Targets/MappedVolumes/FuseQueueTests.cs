using System.Runtime.InteropServices;
using Storage.Block;
using Storage.MappedVolumes.Fuse;
using Storage.MappedVolumes.Records;
using Storage.MappedVolumes.Servers;
using Storage.Tests.Kit.Block;
using Storage.Volumes;
using Xunit;
using static Storage.Tests.Kit.Block.VolumeWorld;

namespace Storage.Targets.Tests.Mapping;

/// <summary>A map's server between a played FUSE kernel and real OSDs, in virtual time.</summary>
public sealed class FuseQueueTests
{
    private const int Size = 4 * ObjectBytes;
    private const int PunchHole = 0x03,
        ZeroRange = 0x11;
    private const int InputOutputError = -5;

    private readonly VolumeWorld _world = new();
    private readonly Random _random = new(11);

    [Fact]
    public void RequestsSideBySideLeaveTheVolumeLikeItsModel() =>
        _world.Run(async () =>
        {
            const int Lane = Size / 5 / 512 * 512; // so requests cross the ends of objects
            Kernel kernel = await ServeAsync(await CreateAsync());
            byte[] model = new byte[Size];
            await Task.WhenAll(Enumerable.Range(0, 5).Select(lane => WorkAsync(lane * Lane)));

            async Task WorkAsync(int start)
            {
                for (int step = 0; step < 30; step++)
                {
                    int offset = start + (512 * _random.Next(Lane / 512));
                    int length = 512 * _random.Next(1, ((start + Lane - offset) / 512) + 1);
                    if (_random.Next(3) > 0)
                    {
                        byte[] data = Noise(length);
                        Assert.Equal(length, BitConverter.ToInt32((await kernel.WriteAsync(offset, data)).Body));
                        data.CopyTo(model, offset);
                    }
                    else
                    {
                        int mode = _random.Next(2) == 0 ? PunchHole : ZeroRange;
                        Assert.Equal(0, (await kernel.SendAsync(FuseOperation.Allocate, 0, offset, length, mode)).Code);
                        Array.Clear(model, offset, length);
                    }

                    Assert.Equal(model[start..(start + Lane)], (await kernel.ReadAsync(start, Lane)).Body);
                }
            }
        });

    [Fact]
    public void TheFileHasTheVolumesSizeAndWhatIsWrongGetsAnError() =>
        _world.Run(async () =>
        {
            Kernel kernel = await ServeAsync(await CreateAsync());
            Assert.Equal(Size, BitConverter.ToInt64((await kernel.SendAsync(FuseOperation.Lookup)).Body, 48));
            Assert.Equal(Size, BitConverter.ToInt64((await kernel.SendAsync(FuseOperation.GetAttributes)).Body, 24));
            Assert.Equal(0, (await kernel.SendAsync(FuseOperation.Sync)).Code);
            Assert.Equal(InputOutputError, (await kernel.ReadAsync(Size, 512)).Code);
            Assert.Equal(-22, (await kernel.ReadAsync(0, FuseCall.LongestTransfer + 1)).Code);
            Assert.Equal(-95, (await kernel.SendAsync(FuseOperation.Allocate, 0, 0, 512, 0)).Code);
            Assert.Equal(-38, (await kernel.SendAsync((FuseOperation)4)).Code);
            Assert.False(kernel.SendAsync(FuseOperation.Interrupt).IsCompleted);
        });

    [Fact]
    public void EveryMessageWithExtremeFieldsIsAnsweredOnceAndChangesNothingOutsideItsRange() =>
        _world.Run(async () =>
        {
            Kernel kernel = await ServeAsync(await CreateAsync());
            byte[] bystander = Noise(512);
            await kernel.WriteAsync(Size - 1024, bystander);
            long[] extremes = [0, 1, -1, 512, Size - 1, Size + 1, int.MaxValue, long.MinValue, long.MaxValue];
            FuseOperation[] operations =
            [
                .. Enum.GetValues<FuseOperation>()
                    .Except([FuseOperation.Forget, FuseOperation.BatchForget, FuseOperation.Interrupt]),
            ];
            for (int i = 0; i < 3000; i++)
            {
                (long offset, long length) = (_random.GetItems(extremes, 1)[0], _random.GetItems(extremes, 1)[0]);
                int mode = offset is 0 or 1 && length == Size - 1 ? 0 : PunchHole;
                byte[] body = [.. MemoryMarshal.AsBytes([0, offset, length, mode, 0]), .. Noise(_random.Next(2) * 512)];
                await kernel.SendAsync(
                    _random.GetItems(operations, 1)[0],
                    _random.Next(4) == 0 ? body[.._random.Next(body.Length)] : body
                );
            }

            Assert.Equal(FuseOperation.Malformed, FuseCall.Parse(Noise(39)).Operation);
            Assert.Equal(bystander, (await kernel.ReadAsync(Size - 1024, 512)).Body);
        });

    [Fact]
    public void AServerThatEndsAnswersWhatItHasBegunAndLeavesTheRestToTheNext() =>
        _world.Run(async () =>
        {
            Kernel kernel = await ServeAsync(await CreateAsync());
            Task<Answer> begun = kernel.WriteAsync(0, Noise(512));
            Task drained = kernel.Queue.DrainAsync();
            Task<Answer> late = kernel.WriteAsync(512, Noise(512));
            Assert.False(drained.IsCompleted);
            await drained;
            Assert.Equal(0, (await begun).Code);
            await Task.Delay(TimeSpan.FromSeconds(1), _world.Store.Time);
            Assert.False(late.IsCompleted);
        });

    [Fact]
    public void AServerFailsIfItsMachineWasDetachedAndAttachedAgainSinceTheLastServer() =>
        _world.Run(async () =>
        {
            MapRecord record = await CreateAsync();
            await _world.Store.Attacher.AttachAsync(Name("disk"), "node");
            Kernel first = await ServeAsync(record);
            long? since = first.Volume.BindToAttachment(null);
            Kernel second = await ServeAsync(record);
            second.Volume.BindToAttachment(since);
            Assert.Null(second.Volume.Failure);

            await Task.Delay(TimeSpan.FromSeconds(1), _world.Store.Time);
            await _world.Store.Attacher.DetachByForceAsync(Name("disk"), "node");
            Assert.Equal(InputOutputError, (await second.WriteAsync(0, Noise(512))).Code);
            await _world.Store.Attacher.AttachAsync(Name("disk"), "node");
            Kernel third = await ServeAsync(record);
            Assert.Null(third.Volume.Failure);
            third.Volume.BindToAttachment(since);
            Assert.Contains("was detached", third.Volume.Failure, StringComparison.Ordinal);
        });

    private byte[] Noise(int length)
    {
        byte[] data = new byte[length];
        _random.NextBytes(data);
        return data;
    }

    private async Task<MapRecord> CreateAsync()
    {
        VolumeInfo info = await _world.Store.CreateAsync(Name("disk"), Size, VolumeInfo.SmallestObjectOrder);
        return new MapRecord
        {
            ClusterFolder = "",
            Volume = info.Name.ToString(),
            Uuid = info.Uuid,
            BlockSize = 512,
            NodeNames = ["node"],
            GatewayName = "map at node",
        };
    }

    private async Task<Kernel> ServeAsync(MapRecord record) =>
        new(_world, await ServedVolume.OpenAsync(_world.NewStore(), record, null, null, default));

    private sealed record Answer(int Code, byte[] Body);

    private sealed class Kernel : IFuseChannel
    {
        private readonly Dictionary<ulong, TaskCompletionSource<Answer>> _waiting = [];
        private long _lastId;

        public Kernel(VolumeWorld world, ServedVolume volume) =>
            (Volume, Queue) = (volume, new FuseQueue(world.Cluster.Loop, this, volume.Session, 512));

        public ServedVolume Volume { get; }

        public FuseQueue Queue { get; }

        public Task<Answer> ReadAsync(long offset, int length) =>
            SendAsync(FuseOperation.Read, 0, offset, length, 0, 0);

        public Task<Answer> WriteAsync(long offset, byte[] data) =>
            SendAsync(FuseOperation.Write, (byte[])[.. MemoryMarshal.AsBytes([0, offset, data.Length, 0, 0]), .. data]);

        public Task<Answer> SendAsync(FuseOperation operation, params ReadOnlySpan<long> fields) =>
            SendAsync(operation, MemoryMarshal.AsBytes(fields).ToArray());

        public Task<Answer> SendAsync(FuseOperation operation, byte[] body)
        {
            const long File = 2;
            var answer = new TaskCompletionSource<Answer>(TaskCreationOptions.RunContinuationsAsynchronously);
            _waiting.Add((ulong)++_lastId, answer);
            long lengthAndOperation = 40 + body.Length + ((long)operation << 32);
            Queue.Take(FuseCall.Parse([.. MemoryMarshal.AsBytes([lengthAndOperation, _lastId, File, 0, 0]), .. body]));
            return answer.Task;
        }

        public void Send(ulong id, int code, ReadOnlySpan<byte> body) =>
            _waiting[id].SetResult(new(code, body.ToArray()));
    }
}

using Storage.Block;
using Storage.Tests.Kit.Block;
using Storage.Tests.Kit.Tools;
using Storage.Volumes;
using Xunit;

namespace Storage.Services.Tests;

/// <summary>Filling a volume from a source that can be read again.</summary>
public sealed class ResumedImportTests
{
    private readonly VolumeWorld _world = new();

    [Theory]
    [Sweep]
    [InlineData("first", true)]
    [InlineData("second", false)]
    public void AfterAKillAtAnyStepOnlyTheSameSourceGoesOnInTheMiddle(string next, bool goesOn) =>
        _world.Run(async () =>
        {
            var starts = new HashSet<long>();
            for (int steps = 0; ; steps += Effort.Stride(3))
            {
                VolumeName name = VolumeWorld.Name($"disk{steps}");
                var first = new Source("first");
                if (
                    await _world.EndsWithinAsync(steps, store =>
                        store.Import.MakeOfSourceAsync(name, first, true, default).AsTask()
                    )
                )
                {
                    break;
                }

                if (await _world.Store.Import.TryGetAsync(name, default) is { IsImporting: false })
                {
                    continue;
                }

                var source = new Source(next);
                await _world.Store.Import.MakeOfSourceAsync(name, source, true, default);
                using var image = new MemoryStream();
                await _world.Store.Export.ExportAsync(name, image);
                Assert.Equal(source.Content, image.ToArray());
                starts.Add(source.Start);
            }

            Assert.Equal(goesOn, starts.Any(start => start > 0 && start < Source.Bytes));
        });

    // Each identity has its hole in another place.
    private sealed class Source : IImportSource
    {
        public const int Bytes = 4 * Piece;

        private const int Piece = 4096;

        public Source(string identity)
        {
            Identity = identity;
            new Random(identity.Length).NextBytes(Content);
            Content.AsSpan(identity.Length % 4 * Piece, Piece).Clear();
        }

        public byte[] Content { get; } = new byte[Bytes];

        public long Start { get; private set; }

        public string Identity { get; }

        public long Size => Bytes;

        public long DataOffset => 0;

        public long BytesBetweenRecords => Piece;

        public async Task ReadAsync(
            long start,
            Func<long, ReadOnlyMemory<byte>, Task> take,
            CancellationToken cancellation
        )
        {
            for (long offset = Start = start; offset < Bytes; offset += Piece)
            {
                await take(offset, Content.AsMemory((int)offset, Piece));
            }
        }

        public Task CompareAsync(Volume volume, CancellationToken cancellation) => Task.CompletedTask;
    }
}

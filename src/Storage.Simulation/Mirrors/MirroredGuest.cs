using System.Runtime.InteropServices;
using Storage.Block;
using Storage.Client;
using Storage.Messaging;
using Storage.Simulation.Clusters;
using Storage.Simulation.Running;
using Storage.Volumes;

namespace Storage.Simulation.Mirrors;

/// <summary>A guest with two volumes, each of whose writes depends on the one before. It knows every state that it was
/// ever in, at either site.</summary>
internal sealed class MirroredGuest
{
    public const int ObjectOrder = 16;
    public const long Size = Blocks * BlockSize;

    private const int Blocks = 48;
    private const int BlockSize = 4096;

    private readonly Dictionary<string, GuestState> _states = [];
    private long _writes;

    public MirroredGuest() => _states.Add(GuestState.KeyOf(Latest.Blocks), Latest);

    public static IReadOnlyList<VolumeName> Volumes { get; } =
    [new(SimulatedCluster.PoolName, "data"), new(SimulatedCluster.PoolName, "log")];

    /// <summary>The one that was made last.</summary>
    public GuestState Latest { get; private set; } = new(null, new long[2 * Blocks]);

    /// <summary>The state that the volumes show together.</summary>
    /// <param name="store">Of a site.</param>
    /// <param name="suffix">Of their names: a snapshot, or what their clones have.</param>
    public async Task<GuestState> ReadAsync(VolumeStore store, string suffix = "")
    {
        var blocks = new List<long>();
        foreach (VolumeName name in Volumes)
        {
            Volume volume = await store.OpenAsync(VolumeName.Parse(name + suffix));
            byte[] data = new byte[Size];
            ResultCode result = await volume.ReadAsync(0, data.AsMemory(0, (int)volume.Size));
            blocks.AddRange(data.Chunk(BlockSize).Select(block => result == ResultCode.Ok ? NumberIn(block) : -1));
        }

        string key = GuestState.KeyOf([.. blocks]);
        return _states.GetValueOrDefault(key)
            ?? throw new SimulationFailedException(
                $"the mirrored volumes{suffix} show what they never held together: {key}"
            );
    }

    /// <summary>Writes, discards, or changes a size.</summary>
    public async Task<GuestState> ChangeAsync(VolumeStore store, GuestState state, Random random)
    {
        // The first block only grows, so no state comes twice.
        state = await WriteAsync(await store.OpenAsync(Volumes[0]), state, 0, ++_writes);
        int which = random.Next(2);
        Volume volume = await store.OpenAsync(Volumes[which]);
        if (random.Next(12) > 0)
        {
            return await WriteAsync(
                volume,
                state,
                (which * Blocks) + random.Next(1, (int)(volume.Size / BlockSize)),
                random.Next(4) == 0 ? 0 : _writes
            );
        }

        int count = random.Next(Blocks / 2, Blocks + 1);
        state = Next(state, (which * Blocks) + count, Blocks - count, 0);
        while (true)
        {
            try
            {
                await store.ResizeAsync(Volumes[which], count * BlockSize, allowShrink: true);
                return state;
            }
            catch (VolumeException e) when (e.Problem is VolumeProblem.Conflict or VolumeProblem.InUse)
            {
                // A snapshot came or went meanwhile.
            }
            catch (ObjectOperationException e) when (e.Result == ResultCode.Blocklisted)
            {
                // A PG was away for so long that the mirror's agent took the command for dead. Its message says to
                // repeat it.
            }
        }
    }

    private static long NumberIn(byte[] block)
    {
        Span<long> numbers = MemoryMarshal.Cast<byte, long>(block.AsSpan());
        return numbers.ContainsAnyExcept(numbers[0]) ? -1 : numbers[0];
    }

    private async Task<GuestState> WriteAsync(Volume volume, GuestState state, int block, long number)
    {
        state = Next(state, block, 1, number);
        byte[] data = new byte[BlockSize];
        MemoryMarshal.Cast<byte, long>(data.AsSpan()).Fill(number);
        var writes = new VolumeWrites(volume, 0);
        await VolumePieces.AddCopyAsync(writes, block % Blocks * BlockSize, data);
        return state;
    }

    private GuestState Next(GuestState state, int first, int count, long number)
    {
        long[] blocks = [.. state.Blocks];
        Array.Fill(blocks, number, first, count);
        _states.TryAdd(GuestState.KeyOf(blocks), new GuestState(state, blocks));
        return Latest = _states[GuestState.KeyOf(blocks)];
    }
}

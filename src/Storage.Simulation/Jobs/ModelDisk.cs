using System.Buffers.Binary;
using Storage.Block;
using Storage.Messaging;
using Storage.Reactor;
using Storage.Simulation.Running;
using Storage.Volumes;

namespace Storage.Simulation.Jobs;

/// <summary>A small volume, and the number that each of its objects has to begin with; 0 is a hole.</summary>
internal sealed class ModelDisk(JobProcesses processes, VolumeName name, long[] content)
{
    public const int Objects = 3;
    public const int ObjectOrder = VolumeInfo.SmallestObjectOrder;

    public VolumeName Name => name;

    public long[] Content { get; set; } = [.. content];

    public static async Task<ModelDisk> CreateAsync(JobProcesses processes, VolumeName name)
    {
        await processes.InsistAsync(store => store.CreateAsync(name, Objects << ObjectOrder, ObjectOrder));
        return new ModelDisk(processes, name, new long[Objects]);
    }

    /// <summary>Writes a new number into one object, as a guest does.</summary>
    public async Task WriteAsync(Random draws, int? where = null, long? number = null)
    {
        (int index, long value) = (where ?? draws.Next(Objects), number ?? draws.NextInt64(1, 1_000_000));
        await processes.InsistAsync(async store =>
        {
            Volume volume = await store.OpenAsync(name);
            PageBuffer buffer = BufferPool.Shared.Rent(sizeof(long));
            BinaryPrimitives.WriteInt64LittleEndian(buffer.Span, value);
            ResultCode result = await volume.WriteAsync((long)index << ObjectOrder, buffer.Slice(0, sizeof(long)));
            buffer.Release();
            ObjectCalls.ThrowUnless(result == ResultCode.Ok, result, $"write volume {name}");
            return true;
        });
        Content[index] = value;
    }

    public Task<long[]> ReadAsync(string? snapshot = null) =>
        processes.InsistAsync(async store =>
        {
            Volume volume = await store.OpenAsync(name with { Snapshot = snapshot });
            long[] numbers = new long[Objects];
            byte[] data = new byte[sizeof(long)];
            for (int index = 0; index < Objects; index++)
            {
                ResultCode result = await volume.ReadAsync((long)index << ObjectOrder, data);
                ObjectCalls.ThrowUnless(result == ResultCode.Ok, result, $"read volume {name}");
                numbers[index] = BinaryPrimitives.ReadInt64LittleEndian(data);
            }

            return numbers;
        });

    /// <summary>Reads the volume, which must hold one of some contents, and takes that as its content.</summary>
    public async Task ExpectAsync(string when, params long[][] allowed)
    {
        long[] found = await ReadAsync();
        allowed = allowed.Length == 0 ? [Content] : allowed;
        Content = allowed.Any(found.SequenceEqual)
            ? found
            : throw new SimulationFailedException(
                $"{when}, volume {name} holds {string.Join(' ', found)} in place of "
                    + string.Join(" or ", allowed.Select(one => string.Join(' ', one)))
            );
    }
}

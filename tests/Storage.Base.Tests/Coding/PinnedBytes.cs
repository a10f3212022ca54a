using System.Runtime.InteropServices;

namespace Storage.Coding.Tests;

/// <summary>Random bytes that keep their address for as long as this object is alive.</summary>
internal sealed class PinnedBytes
{
    public PinnedBytes(int length, Random random)
    {
        Bytes = GC.AllocateArray<byte>(length, pinned: true);
        random.NextBytes(Bytes);
    }

    public byte[] Bytes { get; }

    public nint Address => Marshal.UnsafeAddrOfPinnedArrayElement(Bytes, 0);

    public static PinnedBytes[] Many(int count, int length, Random random) =>
        [.. Enumerable.Range(0, count).Select(_ => new PinnedBytes(length, random))];
}

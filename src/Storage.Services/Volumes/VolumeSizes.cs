using Storage.Block;
using Storage.Coding;

namespace Storage.Services;

/// <summary>Reads the sizes of volumes. A number without a unit is bytes here, and MiB for <c>rbd</c>.</summary>
public static class VolumeSizes
{
    private const long MiB = 1 << 20;
    private const long Sector = 512;

    /// <summary>Reads a size, from 0 to <see cref="VolumeInfo.LargestSize"/>.</summary>
    /// <param name="text">What the user wrote.</param>
    /// <param name="warn">Told of a form that may have been meant otherwise.</param>
    /// <exception cref="OperatorException">It is no size, or too large.</exception>
    public static long Parse(string text, Action<string> warn)
    {
        long bytes = Amount.ParseBytes(text, warn);
        if (bytes > VolumeInfo.LargestSize)
        {
            throw new OperatorException(
                $"'{text}' is too large: a volume has up to {Amount.Bytes(VolumeInfo.LargestSize)}."
            );
        }

        return bytes;
    }

    /// <summary>Rounds a new size up to whole sectors of 512 bytes. Guests cannot write a part of one, and a partition
    /// table keeps its second header in the last. Clones, copies, backups and mirrors keep their source's size.
    /// </summary>
    internal static long WholeSectors(long bytes) => (bytes + Sector - 1) & -Sector;

    /// <summary>Says so if a volume has got more bytes than were asked for.</summary>
    internal static void TellOfRounding(long asked, long got, Action<string> warn)
    {
        if (got > asked)
        {
            warn($"the size was rounded up from {asked} to {got} bytes, because guests use only whole blocks.");
        }
    }

    /// <summary>Whether a size is so small, and has no unit, that the user may have meant MiB.</summary>
    public static bool MayMeanMebibytes(string text) => MayMeanMebibytes(text, Amount.ParseBytes(text));

    /// <summary>Refuses a number without a unit that would shrink a volume both as bytes and as MiB, because nothing
    /// tells then which was meant.</summary>
    /// <param name="volume">The volume as it is.</param>
    /// <param name="text">The new size as the user wrote it.</param>
    /// <exception cref="OperatorException">It is such a number.</exception>
    public static void RefuseAmbiguous(Contracts.Volume volume, string text)
    {
        long bytes = Amount.ParseBytes(text);
        if (MayMeanMebibytes(text, bytes) && bytes * MiB <= volume.Size)
        {
            throw new OperatorException(
                $"volume {volume.FullName} was not shrunk to {bytes} bytes: write {bytes}B if you mean that, or "
                    + $"{bytes}MiB."
            );
        }
    }

    private static bool MayMeanMebibytes(string text, long bytes) =>
        bytes is > 0 and < MiB && char.IsAsciiDigit(text.TrimEnd()[^1]);
}

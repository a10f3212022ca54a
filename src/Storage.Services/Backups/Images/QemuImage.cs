using System.Globalization;
using System.Text.Json;
using System.Text.Json.Nodes;
using Storage.Coding;

namespace Storage.Services;

/// <summary>A disk image that <c>qemu-img</c> reads. <see cref="ImageFormat.Detect"/> has accepted it.</summary>
/// <param name="file">A regular file or a block device.</param>
/// <param name="format">Its format.</param>
/// <param name="header">What it says of itself.</param>
/// <param name="name">What to call it in an error.</param>
/// <param name="checkSize">Given a size that the disk has at least; throws if that is too much.</param>
internal sealed class QemuImage(FileStream file, string format, DiskHeader header, string name, Action<long> checkSize)
{
    private static readonly TimeSpan s_glance = TimeSpan.FromMilliseconds(200);

    /// <summary>Writes the image's disk into a <see cref="ScratchFile"/>, with holes.</summary>
    /// <exception cref="OperatorException">The program is missing, or the image is damaged or incomplete.</exception>
    public async Task ConvertAsync(FileStream raw, Action<double>? progress, CancellationToken cancellation)
    {
        long data = await MeasureAsync(cancellation);
        using ImageTool tool = Start(data, "convert", "-p", "-O", "raw", Source(), OpenFile.PathOf(raw.SafeFileHandle));
        Task following = FollowAsync(tool.Output, progress, cancellation);
        while (await Task.WhenAny(following, Task.Delay(s_glance, cancellation)) != following)
        {
            cancellation.ThrowIfCancellationRequested();
            ScratchFile.ExpectRoom();
        }

        await following;
        await tool.EndAsync($"{name} cannot be converted from {format}", 0, cancellation);
        long size = OpenFile.SizeOf(raw.SafeFileHandle);
        if (size < header.Size || size > VolumeSizes.WholeSectors(header.Size))
        {
            throw new OperatorException(
                $"{name} says that its disk has {header.Size} bytes, but qemu-img has read {size}: export the disk "
                    + "again, in another format."
            );
        }
    }

    // Lines such as "    (12.34/100%)".
    private static async Task FollowAsync(StreamReader lines, Action<double>? progress, CancellationToken cancellation)
    {
        while (await lines.ReadLineAsync(cancellation) is { } line)
        {
            if (double.TryParse(line.Split('/')[0].Trim(' ', '('), CultureInfo.InvariantCulture, out double percent))
            {
                progress?.Invoke(percent / 100);
            }
        }
    }

    // Returns the bytes of data. It refuses an incomplete image: qemu-img reads zeroes behind a file's end, so it would
    // convert half a download without a word.
    private async Task<long> MeasureAsync(CancellationToken cancellation)
    {
        long length = OpenFile.SizeOf(file.SafeFileHandle);
        string failure = $"{name} is a damaged or incomplete {format} image";
        if (format is not "vpc")
        {
            const int OnlyLeaks = 3;
            using ImageTool check = Start(length, "check", "-q", Source());
            await check.EndAsync(failure, OnlyLeaks, cancellation);
        }

        long data = 0;
        using ImageTool map = Start(length, "map", "--output=json", Source());
        while (await map.Output.ReadLineAsync(cancellation) is { } line)
        {
            // It prints a range a line.
            if (line.Trim('[', ']', ',') is ['{', .., '}'] text)
            {
                using JsonDocument range = JsonDocument.Parse(text);
                JsonElement root = range.RootElement;
                long bytes = root.GetProperty("length").GetInt64();
                checkSize(root.GetProperty("start").GetInt64() + bytes);
                if (!root.GetProperty("data").GetBoolean())
                {
                    continue;
                }

                data += bytes;
                if (root.TryGetProperty("offset", out JsonElement offset) && offset.GetInt64() > length - bytes)
                {
                    throw new OperatorException($"{failure}: it has data behind its end. Fetch it again.");
                }
            }
        }

        await map.EndAsync(failure, 0, cancellation);
        return data;
    }

    // The file that was inspected, whatever its name leads to by now, and never a backing file.
    private string Source()
    {
        bool isDevice = OpenFile.StatusOf(file.SafeFileHandle).Kind == FileKind.BlockDevice;
        var source = new JsonObject
        {
            ["driver"] = format,
            ["file"] = new JsonObject
            {
                ["driver"] = isDevice ? "host_device" : "file",
                ["filename"] = OpenFile.PathOf(file.SafeFileHandle),
            },
        };
        if (format is "qcow2" or "vmdk")
        {
            source["backing"] = null;
        }

        if (format is "vpc")
        {
            // Else qemu-img chooses by the image's creator, and cuts the end off those of Azure and others.
            source["force_size_calc"] = header.GoesByGeometry ? "chs" : "current_size";
        }

        return "json:" + source.ToJsonString();
    }

    private ImageTool Start(long bytes, params string[] arguments) =>
        ImageTool.Start(
            "qemu-img",
            arguments,
            ImageTool.TimeFor(bytes),
            $"{name} is a {format} image, and qemu-img is not installed: install it (package qemu-utils), or run "
                + "'qemu-img convert -O raw FILE disk.raw' elsewhere. "
                + "'--format raw' imports the file's bytes as they are."
        );
}

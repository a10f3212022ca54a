using System.Buffers.Binary;
using System.Diagnostics;
using Storage.Coding;
using Storage.Tests.Kit.Tools;
using Xunit;

namespace Storage.Services.Tests;

/// <summary>Images as people download them, from files and pipes.</summary>
public sealed class RawImageTests : IDisposable
{
    private const string Fixed = "qemu-img convert -O vpc -o force_size,subformat=fixed raw x; ";

    // The number 3 has the flag of a parent in a vhdx image, and is a kind of vdi image that has one.
    private const string SetParent = @"printf '\3' | dd of=image bs=1 conv=notrunc status=none seek=";

    private readonly string _folder = Directory.CreateTempSubdirectory().FullName;
    private readonly byte[] _disk = new byte[4 << 20];
    private string _name = "image";
    private List<string> _warnings = [];

    public RawImageTests()
    {
        var random = new Random(1);
        random.NextBytes(_disk.AsSpan(4096, 200_000));
        random.NextBytes(_disk.AsSpan(3 << 20, 300_000));
        File.WriteAllBytes(Path.Combine(_folder, "raw"), _disk);
    }

    private string Image => Path.Combine(_folder, _name);

    public void Dispose() => Directory.Delete(_folder, recursive: true);

    [TheoryWith("qemu-img")]
    [InlineData("qemu-img convert -O qcow2 raw image", false)]
    [InlineData("qemu-img convert -c -O qcow2 raw x && gzip <x >image", true)]
    [InlineData("qemu-img convert -O vmdk raw image", true)]
    [InlineData("qemu-img convert -O vmdk -o subformat=streamOptimized raw image", false)]
    [InlineData("qemu-img convert -O vhdx -o block_size=1M raw image", false)]
    [InlineData("qemu-img convert -O vdi raw image", false)]
    [InlineData("qemu-img convert -O vpc -o force_size raw image", false)]
    [InlineData("qemu-img convert -O vpc -o force_size,subformat=fixed raw image", false)]
    [InlineData("qemu-img convert -O vpc -o force_size,subformat=fixed raw image", true)]
    [InlineData("qemu-img convert -O vpc -o force_size,subformat=fixed raw x && gzip <x >image", false)]
    [InlineData("gzip <raw >image", false)]
    [InlineData("cp raw image", true)]
    public async Task AnImageGivesTheBytesOfItsDisk(string making, bool throughPipe)
    {
        Shell(making);
        Assert.Equal(_disk, await ReadAsync(throughPipe));
    }

    [TheoryWith("qemu-img")]
    [InlineData("qemu-img convert -O qcow2 raw image")]
    [InlineData("qemu-img convert -c -O qcow2 raw image")]
    [InlineData("qemu-img convert -O vmdk raw image")]
    [InlineData("qemu-img convert -O vdi raw image")]
    [InlineData("qemu-img convert -O vpc raw image")]
    [InlineData("qemu-img convert -O vhdx -o block_size=1M raw image")]
    [InlineData("gzip <raw >image")]
    public async Task AnImageThatLacksItsEndIsRefused(string making)
    {
        Shell(making + " && truncate -s -40000 image");
        await Assert.ThrowsAsync<OperatorException>(() => ReadAsync());
    }

    [TheoryWith("qemu-img")]
    [InlineData("qemu-img create -f qcow2 -b raw -F raw image", "needs other files")]
    [InlineData("qemu-img create -f qcow2 -o data_file=data image 1M", "needs other files")]
    [InlineData("qemu-img create -f vmdk -o subformat=monolithicFlat image 1M", "needs other files")]
    [InlineData("qemu-img create -f vmdk -o subformat=twoGbMaxExtentSparse x 1M && mv x-s001 image", "needs other")]
    [InlineData("qemu-img create -f vmdk x 1M && qemu-img create -f vmdk -b x -F vmdk image", "needs other files")]
    [InlineData(@"printf '\276\272\376\312\0\0\0\0\1' >image", "needs other files")]
    [InlineData(@"printf '\357\273\277# Disk DescriptorFile\n' >image", "needs other files")]
    [InlineData("echo '<html>404 Not Found</html>' >image", "web page")]
    [InlineData(": >image", "is empty")]
    [InlineData("tar -czf image raw", "tar -xf")]
    [InlineData("printf 'rbd diff v1\\n' >image", "import-diff")]
    public async Task WhatCannotBeConvertedIsRefusedWithAdviceUnlessRawIsAskedFor(string making, string advice)
    {
        Shell(making);
        OperatorException refusal = await Assert.ThrowsAsync<OperatorException>(() => ReadAsync());
        Assert.Contains(advice, refusal.Message, StringComparison.Ordinal);
        Assert.Equal(await File.ReadAllBytesAsync(Image), await ReadAsync(format: "raw"));
    }

    [TheoryWith("qemu-img")]
    [InlineData("gzip <raw >image")]
    [InlineData("gzip <raw | gzip >image")]
    [InlineData("qemu-img convert -O qcow2 raw image")]
    public async Task AnImageThatUnpacksToMoreThanItsLimitIsRefused(string making)
    {
        Shell(making);
        OperatorException refusal = await Assert.ThrowsAsync<OperatorException>(() =>
            ReadAsync(most: _disk.Length - 1)
        );
        Assert.Contains("--max-unpacked", refusal.Message, StringComparison.Ordinal);
        Assert.Equal(_disk, await ReadAsync(most: _disk.Length));
    }

    [TheoryWith("qemu-img")]
    [InlineData("fixed", "wa\0\0")]
    [InlineData("dynamic", "wa\0\0")]
    [InlineData("dynamic", "vbox")]
    [InlineData("dynamic", "vpc ")]
    public async Task AVhdIsWholeAlthoughItsGeometryIsSmaller(string kind, string creator)
    {
        Shell($"qemu-img convert -O vpc -o force_size,subformat={kind} raw image");
        byte[] file = await File.ReadAllBytesAsync(Image);
        foreach (int at in kind == "fixed" ? [file.Length - 512] : (int[])[0, file.Length - 512])
        {
            System.Text.Encoding.ASCII.GetBytes(creator).CopyTo(file, at + 28);
            ((byte[])[0, 120, 4, 17, 0, 0, 0, file[at + 63], 0, 0, 0, 0]).CopyTo(file, at + 56);
            BinaryPrimitives.WriteInt32BigEndian(file.AsSpan(at + 64), ~file.Skip(at).Take(512).Sum(one => one));
        }

        await File.WriteAllBytesAsync(Image, file);
        Assert.Equal(_disk, await ReadAsync(format: "vhd"));
    }

    [TheoryWith("qemu-img")]
    [InlineData("image", "qemu-img convert -O vhdx -o block_size=1M raw image; truncate -s -1 image", "incomplete")]
    [InlineData("image", Fixed + "tail -c +513 x >image", "incomplete")]
    [InlineData("image", Fixed + "tail -c +513 x | gzip >image", "incomplete")]
    [InlineData("a.vhd", Fixed + "head -c 3M x >a.vhd", "incomplete")]
    [InlineData("a.VHD.gz", Fixed + "head -c 3M x | gzip >a.VHD.gz", "incomplete")]
    [InlineData("a.qcow2", "cp raw a.qcow2", "no qcow2 file")]
    [InlineData("a.img.xz", "cp raw a.img.xz", "no xz file")]
    [InlineData("a.vmdk.gz", "gzip <raw >a.vmdk.gz", "no vmdk file")]
    [InlineData("image", "qemu-img create -f vhdx image 4M; " + SetParent + "3211268", "checkpoint")]
    [InlineData("image", "qemu-img create -f vdi image 4M; " + SetParent + "76", "checkpoint")]
    public async Task AFileThatIsNotWhatItsHeaderOrNameSaysIsRefused(string name, string making, string words)
    {
        _name = name;
        Shell(making);
        OperatorException refusal = await Assert.ThrowsAsync<OperatorException>(() => ReadAsync());
        Assert.Contains(words, refusal.Message, StringComparison.Ordinal);
    }

    [Theory]
    [InlineData("a-flat.vmdk", 8191, null)]
    [InlineData("a.qcow2", 8191, "begins like a raw disk")]
    [InlineData("a.img", 8192, "may be incomplete")]
    public async Task ARawDiskIsTakenAndWhatIsOddAboutItIsSaid(string name, long lastSector, string? warning)
    {
        ((byte[])[0x55, 0xaa, .. "EFI PART"u8]).CopyTo(_disk, 510);
        BinaryPrimitives.WriteInt64LittleEndian(_disk.AsSpan(512 + 32), lastSector);
        _name = name;
        await File.WriteAllBytesAsync(Image, _disk);
        Assert.Equal(_disk, await ReadAsync());
        Assert.Equal(warning is null ? 0 : 1, _warnings.Count);
        Assert.All(_warnings, one => Assert.Contains(warning!, one, StringComparison.Ordinal));
    }

    [Theory]
    [InlineData("sh", "while :; do :; done", "1 s of processor time")]
    [InlineData("sh", "ulimit -d >&2; exit 1", "failed: 1048576")]
    [InlineData("no-such-unpacker", "", "install it")]
    public async Task AProgramRunsWithinLimitsAndItsFailureIsExplained(string program, string line, string words)
    {
        using ImageTool tool = ImageTool.Start(program, ["-c", line], TimeSpan.FromSeconds(1), "install it");
        OperatorException failure = await Assert.ThrowsAsync<OperatorException>(() =>
            tool.EndAsync("failed", 0, default)
        );
        Assert.Contains(words, failure.Message, StringComparison.Ordinal);
    }

    [Fact]
    public async Task AProgramOutlivesTheThreadThatAskedForIt()
    {
        ImageTool? started = null;
        var asking = new Thread(() =>
        {
            started = ImageTool.Start("sh", ["-c", "echo ready; cat"], TimeSpan.FromSeconds(10), "install it");
            started.Output.ReadLine();
        });
        asking.Start();
        asking.Join();
        using ImageTool tool = started!;
        tool.Feed(new MemoryStream("alive"u8.ToArray()), default);
        Assert.Equal("alive", await tool.Output.ReadToEndAsync());
        await tool.EndAsync("failed", 0, default);
    }

    [Theory]
    [InlineData(0, null)]
    [InlineData(100, 200L)]
    public async Task APipeThatEndsEarlyIsRefused(int bytes, long? announced)
    {
        Shell($"head -c {bytes} raw >image");
        await Assert.ThrowsAsync<OperatorException>(() => ReadAsync(throughPipe: true, size: announced));
    }

    [Fact]
    public void NoHeaderOfAnyLengthBreaksTheRecognitionOrHidesABackingFile()
    {
        var random = new Random(2);
        byte[][] magics =
        [
            [.. "QFI"u8, 0xfb, 0, 0, 0, 3],
            [.. "KDMV"u8],
            [.. "conectix"u8],
            [.. "BZh"u8],
            [],
        ];
        for (int round = 0; round < 20_000; round++)
        {
            byte[] head = [.. magics[round % magics.Length], .. new byte[random.Next(300)]];
            head = [.. head.Select(one => random.Next(40) == 0 ? (byte)random.Next(256) : one)];
            if (ImageFormat.Detect(head, head) is { Name: "qcow2", Kind: ImageKind.Disk })
            {
                Assert.Equal(0, BinaryPrimitives.ReadInt64BigEndian(head.AsSpan(8)));
            }
        }
    }

    private async Task<byte[]> ReadAsync(
        bool throughPipe = false,
        string? format = null,
        long? size = null,
        long most = long.MaxValue
    )
    {
        Task feeding = Task.CompletedTask;
        if (throughPipe)
        {
            Shell("mkfifo pipe");
            feeding = Task.Run(() => Shell("cat image >pipe"));
        }

        string path = throughPipe ? Path.Combine(_folder, "pipe") : Image;
        await using FileStream input = UserText.OpenFileOrInput(path);
        using RawImage image = await RawImage.OpenAsync(input, path, format, size, most, null, default);
        using var content = new MemoryStream();
        var buffer = new byte[1 << 16];
        for (int count = -1; count != 0; )
        {
            content.Write(new byte[image.SkipHole()]);
            count = await image.Content.ReadAsync(buffer);
            content.Write(buffer, 0, count);
        }

        await feeding;
        Assert.Equal(image.Size ?? content.Length, content.Length);
        content.SetLength(image.End(content.Length));
        _warnings = image.Warnings;
        return content.ToArray();
    }

    private void Shell(string line)
    {
        using Process shell = Process.Start(
            new ProcessStartInfo("sh", ["-c", $"({line}) >/dev/null"]) { WorkingDirectory = _folder }
        )!;
        shell.WaitForExit();
        Assert.Equal(0, shell.ExitCode);
    }
}

using Storage.Block;
using Storage.Coding;

namespace Storage.Services;

/// <summary>The bytes of the disk that a user's file, pipe or device holds, unpacked and converted as needed.</summary>
internal sealed class RawImage : IDisposable
{
    private const int MostCompressions = 2;

    private readonly Stack<IDisposable> _parts = new();
    private readonly List<string> _formats = [];
    private readonly string _name;
    private readonly long _mostUnpacked;
    private FileStream? _file; // if the content is a regular file or a disk, and stands at its beginning
    private ReadOnlyMemory<byte> _head;
    private RawContent? _raw; // if no format was found or given
    private bool _mustBeVhd;

    private RawImage(string name, long mostUnpacked) => (_name, _mostUnpacked) = (name, mostUnpacked);

    /// <summary>The disk's bytes. Reading their end throws if the source was damaged or cut off.</summary>
    public Stream Content { get; private set; } = Stream.Null;

    /// <summary>Their number; null if only their end tells.</summary>
    public long? Size { get; private set; }

    /// <summary>The formats that were undone, from the outside in.</summary>
    public IReadOnlyList<string> Formats => _formats;

    /// <summary>What the user should know. It is complete after <see cref="End"/>.</summary>
    public List<string> Warnings { get; } = [];

    /// <summary>The disk begins with a LUKS2 header.</summary>
    public bool IsLuks { get; private set; }

    /// <summary>What to tell the user of a volume that was made of a LUKS2 container.</summary>
    public static string AdviceForLuks(VolumeName volume) =>
        $"the image is a LUKS2 container: 'storage volume key adopt {volume}' makes it an encrypted volume";

    /// <summary>Opens an image. One that has to be converted is converted before this returns.</summary>
    /// <param name="input">The file, or any other stream; its owner closes it.</param>
    /// <param name="name">What errors call it.</param>
    /// <param name="format">One of <see cref="ImageFormat.Names"/>; null to go by the content.</param>
    /// <param name="size">Bytes that the file has; null if they are not known.</param>
    /// <param name="mostUnpacked">Bytes that unpacking or converting may give; never more than a volume has.</param>
    /// <param name="progress">Told the share that is converted, 0 to 1; may be null.</param>
    /// <param name="cancellation">Gives up.</param>
    /// <exception cref="OperatorException">It cannot be imported; the message says what to do.</exception>
    public static async Task<RawImage> OpenAsync(
        Stream input,
        string name,
        string? format,
        long? size,
        long mostUnpacked,
        Action<double>? progress,
        CancellationToken cancellation
    )
    {
        var image = new RawImage(name, Math.Min(mostUnpacked, VolumeInfo.LargestSize));
        try
        {
            image.Begin(input, size);
            await image.UnwrapAsync(format == "vhd" ? "vpc" : format, progress, cancellation);
            return image;
        }
        catch
        {
            image.Dispose();
            throw;
        }
    }

    /// <summary>Moves <see cref="Content"/> past the hole at its position.</summary>
    /// <returns>The hole's bytes; 0 if there is none, or holes are not known.</returns>
    public long SkipHole()
    {
        if (_file is null)
        {
            return 0;
        }

        long at = _file.Position;
        return (_file.Position = OpenFile.FindData(_file.SafeFileHandle, at)) - at;
    }

    /// <summary>Judges <see cref="Content"/> once it has ended. Only then a stream shows whether it is a VHD of fixed
    /// size, whose footer is no part of the disk.</summary>
    /// <param name="length">The bytes that it had.</param>
    /// <returns>How many of them are the disk's.</returns>
    /// <exception cref="OperatorException">It is an incomplete VHD.</exception>
    public long End(long length)
    {
        if (_raw is null)
        {
            return length;
        }

        DiskHeader? vhd = Content is ImageInput input ? DiskHeader.OfFixedVhd(input.Tail, length) : null;
        if (vhd is not null)
        {
            _formats.Add("vpc");
            return vhd.IsIncomplete ? throw Damaged("vpc") : vhd.Size;
        }

        _raw.WarnIfCutOff(length, Warnings.Add);
        return _mustBeVhd ? throw _raw.LacksFooter() : length;
    }

    public void Dispose()
    {
        while (_parts.TryPop(out IDisposable? part))
        {
            part.Dispose();
        }
    }

    private T Own<T>(T part)
        where T : IDisposable
    {
        _parts.Push(part);
        return part;
    }

    private void Begin(Stream input, long? size)
    {
        (Content, Size, _file) = (input, size, null);
        if (
            input is FileStream file
            && OpenFile.StatusOf(file.SafeFileHandle).Kind is FileKind.Regular or FileKind.BlockDevice
        )
        {
            Size = Math.Max(0, OpenFile.SizeOf(file.SafeFileHandle) - file.Position);
            _file = file.Position == 0 ? file : null;
            ExpectSize(Size.Value, size);
        }
    }

    private async Task UnwrapAsync(string? wanted, Action<double>? progress, CancellationToken cancellation)
    {
        ImageFormat found = await InspectAsync(cancellation);
        if (wanted == ImageFormat.Raw.Name)
        {
            return;
        }

        while (found.Kind == ImageKind.Compressed && _formats.Count < MostCompressions)
        {
            Unpack(found.Name, cancellation);
            found = await InspectAsync(cancellation);
        }

        if (found.Kind is ImageKind.Refused or ImageKind.Compressed)
        {
            throw new OperatorException(
                $"{_name} is {found.Advice ?? $"compressed more than {MostCompressions} times: unpack it first"}. "
                    + RawContent.AsItIs
            );
        }

        if (found.Kind == ImageKind.Raw && wanted is null or "vpc")
        {
            _raw = new RawContent(_name, _head, _formats.Count);
            _raw.ExpectDisk(Warnings.Add);
            _mustBeVhd = wanted is not null || _raw.IsNamedVhd;
            if (_mustBeVhd && _file is not null)
            {
                throw _raw.LacksFooter();
            }
        }
        else if (wanted is not null && wanted != found.Name)
        {
            throw new OperatorException($"{_name} is a {found.Name} image, not {wanted}: leave '--format' out.");
        }

        if (found.Kind == ImageKind.Disk)
        {
            await ConvertAsync(found.Name, progress, cancellation);
        }
    }

    private async Task<ImageFormat> InspectAsync(CancellationToken cancellation)
    {
        ReadOnlyMemory<byte> head;
        var footer = new byte[ImageFormat.FooterBytes];
        if (_file is not null)
        {
            var bytes = new byte[ImageFormat.HeadBytes];
            head = bytes.AsMemory(0, RandomAccess.Read(_file.SafeFileHandle, bytes, 0));
            RandomAccess.Read(_file.SafeFileHandle, footer, Math.Max(0, Size!.Value - footer.Length));
        }
        else
        {
            long? size = Size;
            var input = new ImageInput(Content, count =>
            {
                ExpectSize(count, size);
                return Task.CompletedTask;
            });
            Content = input;
            head = await input.PeekAsync(ImageFormat.HeadBytes, cancellation);
            if (head.IsEmpty && size is null)
            {
                throw new OperatorException($"{_name} is empty: has the command that writes it failed?");
            }
        }

        (_head, IsLuks) = (head, ImageFormat.IsLuks2(head.Span));
        return ImageFormat.Detect(head.Span, footer);
    }

    // The formats' own programs notice a stream that is cut off, which .NET's gzip reader does not.
    private void Unpack(string program, CancellationToken cancellation)
    {
        ImageTool tool = Own(
            ImageTool.Start(
                program,
                ["-dc"],
                ImageTool.TimeFor(_mostUnpacked),
                $"{_name} is compressed with {program}, which is not installed: install it, or unpack the file "
                    + "elsewhere. '--format raw' imports its bytes as they are."
            )
        );
        tool.Feed(Content, cancellation);
        Content = new ImageInput(tool.Output.BaseStream, _ =>
            tool.EndAsync($"{_name} cannot be unpacked", 0, cancellation)
        )
        {
            CheckCount = RefuseTooLarge,
        };
        (Size, _file) = (null, null);
        _formats.Add(program);
    }

    private async Task ConvertAsync(string format, Action<double>? progress, CancellationToken cancellation)
    {
        using FileStream? spooled = _file is null ? ScratchFile.Create() : null;
        if (spooled is not null)
        {
            await ScratchFile.FillAsync(spooled, Content, cancellation);
        }

        FileStream image = spooled ?? _file!;
        DiskHeader header = ReadHeader(image, format);
        FileStream raw = Own(ScratchFile.Create());
        await new QemuImage(image, format, header, _name, RefuseTooLarge).ConvertAsync(raw, progress, cancellation);
        Begin(raw, null);
        _formats.Add(format);

        // What the disk itself holds is the guest's business, and is never unwrapped.
        _ = await InspectAsync(cancellation);
    }

    private DiskHeader ReadHeader(FileStream image, string format)
    {
        DiskHeader? header = DiskHeader.Read(image.SafeFileHandle, format);
        if (header is { HasParent: true })
        {
            throw new OperatorException(
                $"{_name} is a {format} image that needs other files, because it holds only the changes since a "
                    + "checkpoint: merge it into its parent with its hypervisor's tools, and import that."
            );
        }

        if (header is { Snapshots: > 0 })
        {
            Warnings.Add($"only the present state of {_name} was imported, without the snapshots in that file.");
        }

        return header is { IsIncomplete: false } ? header : throw Damaged(format);
    }

    private OperatorException Damaged(string format) =>
        new($"{_name} is a damaged or incomplete {format} image: its header does not fit its length. Fetch it again.");

    private void RefuseTooLarge(long unpacked)
    {
        if (unpacked > _mostUnpacked)
        {
            throw new OperatorException(
                $"{_name} holds a disk of more than {Amount.Bytes(_mostUnpacked)}: "
                    + (
                        _mostUnpacked < VolumeInfo.LargestSize
                            ? "import it by 'storage volume import' with a larger '--max-unpacked'."
                            : "no volume is so large."
                    )
            );
        }
    }

    private void ExpectSize(long found, long? expected)
    {
        if (found != (expected ?? found))
        {
            throw new OperatorException($"{_name} ends after {found} bytes, and {expected} were announced.");
        }
    }
}

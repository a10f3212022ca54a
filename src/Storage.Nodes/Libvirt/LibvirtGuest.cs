using System.Globalization;
using System.Xml;
using System.Xml.Linq;
using Storage.Coding;
using Storage.Gateway;

namespace Storage.Nodes.Libvirt;

/// <summary>What the XML of a libvirt domain says about the guest and its volumes.</summary>
public sealed class LibvirtGuest
{
    /// <summary>The XML namespace of the <see cref="Notes"/> in the domain's metadata.</summary>
    public const string NoteNamespace = "urn:storage:libvirt:1";

    /// <summary>The most characters of a domain's XML; libvirt itself passes on no more.</summary>
    public const int LongestXml = 16 << 20;

    private LibvirtGuest(XElement domain)
    {
        Domain = domain;
        Name = (string?)domain.Element("name") ?? throw new OperatorException("the guest's XML has no name.");
        Uuid = Guid.TryParse((string?)domain.Element("uuid"), out Guid uuid)
            ? uuid
            : throw new OperatorException($"the XML of guest {Name} has no UUID.");
        Notes =
        [
            .. domain
                .Elements("metadata")
                .Elements(XName.Get("disks", NoteNamespace))
                .Elements()
                .Select(ReadNote)
                .OfType<DiskNote>(),
        ];
        Disks = [.. DiskElements.Select(ReadDisk).OfType<LibvirtDisk>()];
    }

    /// <summary>The guest's name.</summary>
    public string Name { get; }

    /// <summary>The guest's UUID, which is the same on every host.</summary>
    public Guid Uuid { get; }

    /// <summary>Its disks that look like volumes.</summary>
    public IReadOnlyList<LibvirtDisk> Disks { get; }

    /// <summary>The notes of its metadata, also those of disks that it no longer has.</summary>
    public IReadOnlyList<DiskNote> Notes { get; }

    /// <summary>The XML is that of a running or paused guest.</summary>
    public bool IsRunning => Domain.Attribute("id")?.Value is not (null or "-1");

    /// <summary>The target names of all its disks, also of those that are no volumes.</summary>
    public IEnumerable<string> Targets => DiskElements.Select(TargetOf);

    /// <summary>Other processes can map all of its memory, as vhost-user needs.</summary>
    public bool HasSharedMemory
    {
        get
        {
            string? usual = Domain.Element("memoryBacking")?.Element("access")?.Attribute("mode")?.Value;
            return Cells
                .Select(cell => cell.Attribute("memAccess")?.Value ?? usual)
                .DefaultIfEmpty(usual)
                .All(mode => mode == "shared");
        }
    }

    /// <summary>The process id of its QEMU; null unless it was read from a status file.</summary>
    internal int? ProcessId =>
        int.TryParse(Domain.Parent?.Attribute("pid")?.Value, CultureInfo.InvariantCulture, out int id) ? id : null;

    /// <summary>The element <c>domain</c>.</summary>
    internal XElement Domain { get; }

    /// <summary>The NUMA cells, each of which may say how its memory is shared.</summary>
    internal IEnumerable<XElement> Cells => Domain.Elements("cpu").Elements("numa").Elements("cell");

    private IEnumerable<XElement> DiskElements => Domain.Elements("devices").Elements("disk");

    /// <summary>Reads a domain's XML, or the status file that libvirt keeps of a running one.</summary>
    /// <exception cref="OperatorException">The text is neither.</exception>
    public static LibvirtGuest Parse(string xml)
    {
        try
        {
            using var reader = XmlReader.Create(new StringReader(xml), new() { MaxCharactersInDocument = LongestXml });
            XElement root = XElement.Load(reader, LoadOptions.PreserveWhitespace);
            return new LibvirtGuest(
                root.Name == "domain"
                    ? root
                    : root.Element("domain") ?? throw new OperatorException("the XML is not that of a libvirt guest.")
            );
        }
        catch (XmlException e)
        {
            throw new OperatorException($"the guest's XML cannot be read: {e.Message}", e);
        }
    }

    /// <summary>The same for a file among libvirt's, which also has others; null if it is no guest's.</summary>
    internal static LibvirtGuest? TryParse(string xml)
    {
        try
        {
            return Parse(xml);
        }
        catch (OperatorException)
        {
            return null;
        }
    }

    /// <summary>The element of one of its <see cref="Disks"/>.</summary>
    internal XElement ElementOf(LibvirtDisk disk) => DiskElements.First(element => TargetOf(element) == disk.Target);

    internal static string TargetOf(XElement disk) => disk.Element("target")?.Attribute("dev")?.Value ?? "";

    private static DiskNote? ReadNote(XElement note) =>
        note.Attribute("source")?.Value is { } source
        && note.Attribute("volume")?.Value is { } volume
        && Guid.TryParse(note.Attribute("uuid")?.Value, out Guid uuid)
            ? new DiskNote(source, volume, uuid)
            : null;

    private LibvirtDisk? ReadDisk(XElement disk)
    {
        XElement? source = disk.Element("source");
        if (disk.Attribute("type")?.Value == "vhostuser")
        {
            return
                source?.Attribute("path")?.Value is { } path
                && VhostExport.TryParse(Path.GetFileName(path)) is { } export
                ? new LibvirtDisk(TargetOf(disk), path, export.IsReadOnly || export.SnapshotId != 0)
                {
                    Export = export,
                    Note = NoteOf(path),
                }
                : null;
        }

        // Every NBD disk of ours has a serial number. Few others have one.
        return
            source?.Attribute("protocol")?.Value == "nbd"
            && source.Attribute("name")?.Value is { Length: > 0 } name
            && source.Element("host") is { } host
            && (disk.Element("serial") is not null || NoteOf(name) is not null)
            ? new LibvirtDisk(TargetOf(disk), name, disk.Element("readonly") is not null)
            {
                Server = host.Attribute("socket")?.Value ?? AddressOf(host),
                IsShareable = disk.Element("shareable") is not null,
                Note = NoteOf(name),
            }
            : null;
    }

    private static string AddressOf(XElement host)
    {
        string name = host.Attribute("name")?.Value ?? "";
        return $"{(name.Contains(':') ? $"[{name}]" : name)}:{host.Attribute("port")?.Value ?? "10809"}";
    }

    private DiskNote? NoteOf(string source) => Notes.FirstOrDefault(note => note.Source == source);
}

using System.Xml.Linq;

namespace Storage.Nodes.Libvirt;

/// <summary>Changes a copy of a guest's XML.</summary>
internal sealed class GuestEdit(XElement domain)
{
    /// <summary>The prefix of the notes' namespace.</summary>
    public const string NotePrefix = "storage";

    public static GuestEdit Of(LibvirtGuest guest) => new(new XElement(guest.Domain));

    /// <summary>Whether <see cref="WithSharedMemory"/> would overrule nothing that the guest's owner has chosen.
    /// </summary>
    public static bool CanShareMemory(LibvirtGuest guest) =>
        !guest.Cells.Any(cell => cell.Attribute("memAccess")?.Value == "private")
        && !guest
            .Domain.Elements("memoryBacking")
            .Elements()
            .Any(choice =>
                choice.Attribute("mode")?.Value == "private" || choice.Attribute("type")?.Value == "anonymous"
            );

    /// <summary>The notes as <c>virsh metadata</c> takes them, which adds the namespace itself.</summary>
    public static XElement Describe(IEnumerable<DiskNote> notes, XNamespace space) =>
        new(
            space + "disks",
            notes.Select(note => new XElement(
                space + "disk",
                new XAttribute("source", note.Source),
                new XAttribute("volume", note.Volume),
                new XAttribute("uuid", note.Uuid)
            ))
        );

    /// <summary>Puts an element into the metadata, in place of one with its name.</summary>
    public GuestEdit WithMetadata(XElement element, string prefix)
    {
        XElement metadata = Child(domain, "metadata");
        metadata.Elements(element.Name).Remove();
        element.SetAttributeValue(XNamespace.Xmlns + prefix, element.Name.NamespaceName);
        metadata.Add(element.IsEmpty ? null : element);
        return this;
    }

    public GuestEdit WithNotes(IEnumerable<DiskNote> notes) =>
        WithMetadata(Describe(notes, LibvirtGuest.NoteNamespace), NotePrefix);

    public GuestEdit WithSharedMemory()
    {
        XElement backing = Child(domain, "memoryBacking");
        if (backing.Element("source") is null && backing.Element("hugepages") is null)
        {
            // libvirt's default for shared memory is a file on the system's disk.
            backing.Add(new XElement("source", new XAttribute("type", "memfd")));
        }

        Child(backing, "access").SetAttributeValue("mode", "shared");
        return this;
    }

    /// <summary>Adds a disk. If it replaces one with its target, it gets that one's place on the bus and in the order
    /// of booting.</summary>
    public GuestEdit WithDisk(XElement disk, string target)
    {
        disk = new XElement(disk);
        XElement? old = DiskAt(target);
        disk.Add(old?.Elements("boot"), old?.Elements("address"));
        old?.Remove();
        Child(domain, "devices").Add(disk);
        return this;
    }

    public GuestEdit WithoutDisk(string target)
    {
        DiskAt(target)?.Remove();
        return this;
    }

    public override string ToString() => domain.ToString(SaveOptions.DisableFormatting);

    private static XElement Child(XElement parent, string name)
    {
        if (parent.Element(name) is null)
        {
            parent.Add(new XElement(name));
        }

        return parent.Element(name)!;
    }

    private XElement? DiskAt(string target) =>
        domain.Elements("devices").Elements("disk").FirstOrDefault(disk => LibvirtGuest.TargetOf(disk) == target);
}

using Storage.Volumes;

namespace Storage.Nvme;

/// <summary>The log pages of an I/O controller, with the news that the host has not read yet.</summary>
internal sealed class LogPages(SubsystemController controller)
{
    private const int MostNotifications = 255;
    private const uint IsSupported = 1;

    private readonly Queue<(ulong Count, ReservationNotice Notice)> _notifications = new();
    private ulong _notificationCount;
    private ulong _accessChanges = 1;
    private bool _hasNamespaceChanged;

    /// <summary>Answers with a page from a byte offset on.</summary>
    public static NvmeStatus Answer(NvmeRequest request, ulong offset, byte[] page)
    {
        if (offset > (ulong)page.Length)
        {
            return NvmeStatus.InvalidField;
        }

        request.Answer(page.AsSpan((int)offset));
        return NvmeStatus.Success;
    }

    /// <summary>The page that lists the supported pages.</summary>
    public static byte[] Supported(IEnumerable<LogPage> pages) => Table(pages.Select(page => (int)page));

    public void NoteNamespaceChange()
    {
        _hasNamespaceChanged = true;
        controller.Events.Raise(LogPage.ChangedNamespaces);
    }

    public void NoteAccessChange()
    {
        _accessChanges++;
        controller.Events.Raise(LogPage.AsymmetricAccess);
    }

    /// <summary>Adds a reservation notification, unless the host has masked its type. A gap in the counts tells the
    /// host that the page was full.</summary>
    public void Note(ReservationNotice notice)
    {
        if (notice == ReservationNotice.Reset || (controller.Features.NotificationMask & (1 << (int)notice)) != 0)
        {
            return;
        }

        if (_notifications.Count == MostNotifications)
        {
            _notifications.Dequeue();
        }

        _notifications.Enqueue((++_notificationCount, notice));
        controller.Events.Raise(LogPage.ReservationNotification);
    }

    public NvmeStatus Read(LogPage page, ulong offset, NvmeRequest request)
    {
        if (page == LogPage.Health && request.Command.Namespace is > NamespaceIo.Id and < NamespaceIo.AllNamespaces)
        {
            return NvmeStatus.InvalidNamespace;
        }

        byte[]? content = page switch
        {
            LogPage.SupportedPages => Supported(Enum.GetValues<LogPage>().Where(one => one != LogPage.Discovery)),
            LogPage.Errors => new byte[64], // no completion has the bit that points to this page
            LogPage.Health => Health(),
            LogPage.Firmware => Firmware(),
            LogPage.ChangedNamespaces => TakeChangedNamespaces(),
            LogPage.CommandEffects => CommandEffects(),
            LogPage.AsymmetricAccess => AsymmetricAccess(omitsNamespaces: (request.Command.Dword10 & 0x100) != 0),
            LogPage.FeatureEffects => Table(Enum.GetValues<NvmeFeature>().Select(feature => (int)feature)),
            LogPage.ReservationNotification => TakeNotification(),
            _ => null,
        };
        return content is null ? NvmeStatus.InvalidLogPage : Answer(request, offset, content);
    }

    private static byte[] Table(IEnumerable<int> supported)
    {
        byte[] page = new byte[1024];
        foreach (int index in supported)
        {
            page.Put32(4 * index, IsSupported);
        }

        return page;
    }

    private static byte[] Firmware()
    {
        byte[] page = new byte[512];
        page[0] = 1; // the active slot
        page.PutPadded(8, 8, IdentifyData.Firmware);
        return page;
    }

    private static byte[] CommandEffects()
    {
        const uint ChangesBlocks = 2;
        byte[] page = new byte[4096];
        Table(Enum.GetValues<AdminOpcode>().Select(opcode => (int)opcode)).CopyTo(page, 0);
        foreach (IoOpcode opcode in Enum.GetValues<IoOpcode>())
        {
            page.Put32(1024 + (4 * (int)opcode), IsSupported | (NamespaceIo.Writes(opcode) ? ChangesBlocks : 0));
        }

        return page;
    }

    // The counts are those of this controller, since it was connected.
    private byte[] Health()
    {
        const ulong DataUnit = 512_000;
        NamespaceIo io = controller.Io;
        byte[] page = new byte[512];
        page.Put16(1, 293); // kelvins: hosts would show an absent temperature as -273 °C
        page[3] = 100; // the percentage of spare capacity
        page.Put64(32, (io.BytesRead + DataUnit - 1) / DataUnit);
        page.Put64(48, (io.BytesWritten + DataUnit - 1) / DataUnit);
        page.Put64(64, io.Reads);
        page.Put64(80, io.WriteCommands);
        page.Put64(160, io.MediaErrors);
        return page;
    }

    private byte[] TakeChangedNamespaces()
    {
        byte[] page = new byte[4096];
        page.Put32(0, _hasNamespaceChanged ? NamespaceIo.Id : 0);
        _hasNamespaceChanged = false;
        return page;
    }

    private byte[] AsymmetricAccess(bool omitsNamespaces)
    {
        byte[] page = new byte[omitsNamespaces ? 48 : 52];
        page.Put64(0, _accessChanges);
        page.Put16(8, 1); // one group
        page.Put32(16, IdentifyData.AccessGroup);
        page.Put64(24, _accessChanges);
        page[32] = controller.IsOptimized ? (byte)1 : (byte)2;
        if (!omitsNamespaces)
        {
            page.Put32(20, 1);
            page.Put32(48, NamespaceIo.Id);
        }

        return page;
    }

    private byte[] TakeNotification()
    {
        byte[] page = new byte[64];
        if (_notifications.TryDequeue(out (ulong Count, ReservationNotice Notice) oldest))
        {
            page.Put64(0, oldest.Count);
            page[8] = (byte)oldest.Notice;
            page[9] = (byte)_notifications.Count;
            page.Put32(12, NamespaceIo.Id);
        }

        return page;
    }
}

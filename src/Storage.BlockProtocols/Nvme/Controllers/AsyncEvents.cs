namespace Storage.Nvme;

/// <summary>
/// A controller's asynchronous events. Each kind has its log page. After an event has been reported, no other of its
/// kind is until the host has read that page.
/// </summary>
internal sealed class AsyncEvents
{
    /// <summary>The bit of the namespace attribute notice, in OAES and in the event configuration.</summary>
    public const uint NamespaceNotices = 1 << 8;

    /// <summary>The bit of the ANA change notice.</summary>
    public const uint AccessNotices = 1 << 11;

    /// <summary>The bit of the discovery log change notice.</summary>
    public const uint DiscoveryNotices = 1u << 31;

    private const uint Notice = 2;
    private const uint CommandSetStatus = 6;

    private readonly Queue<NvmeRequest> _requests = new();
    private readonly List<LogPage> _pending = [];
    private readonly HashSet<LogPage> _reported = [];

    /// <summary>The notices that the host has asked for.</summary>
    public uint Configuration { get; set; }

    /// <summary>Takes an Asynchronous Event Request.</summary>
    public void Add(NvmeRequest request)
    {
        if (_requests.Count == NvmeLimits.AsyncEventRequests)
        {
            request.Complete(NvmeStatus.AsyncEventLimitExceeded);
            return;
        }

        _requests.Enqueue(request);
        Report();
    }

    /// <summary>A log page has news. The event waits until the host has enabled its kind and has a request
    /// outstanding, so a change during the host's start is not lost.</summary>
    public void Raise(LogPage page)
    {
        if (!_reported.Contains(page) && !_pending.Contains(page))
        {
            _pending.Add(page);
            Report();
        }
    }

    /// <summary>The host reads a log page, and so learns all that has happened there so far.</summary>
    public void Clear(LogPage page)
    {
        _reported.Remove(page);
        _pending.Remove(page);
    }

    /// <summary>Completes requests with the events that are due.</summary>
    public void Report()
    {
        while (_requests.Count > 0 && _pending.FindIndex(IsEnabled) is >= 0 and var index)
        {
            LogPage page = _pending[index];
            _pending.RemoveAt(index);
            _reported.Add(page);
            (uint type, uint information, _) = Describe(page);
            _requests.Dequeue().Complete(NvmeStatus.Success, type | (information << 8) | ((uint)page << 16));
        }
    }

    /// <summary>Forgets all events, and drops the requests without an answer, as a controller's reset does.</summary>
    public void Reset()
    {
        Configuration = 0;
        _pending.Clear();
        _reported.Clear();
        while (_requests.TryDequeue(out NvmeRequest? request))
        {
            request.Connection.Queue.Release(request);
        }
    }

    private static (uint Type, uint Information, uint EnabledBy) Describe(LogPage page) =>
        page switch
        {
            LogPage.ChangedNamespaces => (Notice, 0x00, NamespaceNotices),
            LogPage.AsymmetricAccess => (Notice, 0x03, AccessNotices),
            LogPage.Discovery => (Notice, 0xF0, DiscoveryNotices),
            _ => (CommandSetStatus, 0x00, 0), // a reservation notification, which has a mask of its own
        };

    private bool IsEnabled(LogPage page) => (Describe(page).EnabledBy & ~Configuration) == 0;
}

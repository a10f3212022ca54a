namespace Storage.Ublk;

/// <summary>The driver's end of one queue. Each tag has at most one command under way. Used on the loop.</summary>
internal interface IUblkChannel
{
    /// <summary>The number of tags.</summary>
    int Depth { get; }

    /// <summary>Takes a tag and the result of its command.</summary>
    Action<int, int>? Completed { get; set; }

    /// <summary>The request that a tag has, from its command's completion until the request is committed.</summary>
    UblkDescriptor DescriptorOf(int tag);

    /// <summary>Starts a command. The driver may use the memory until that command completes.</summary>
    void Submit(UblkCommand command, int tag, int result, nint address);
}

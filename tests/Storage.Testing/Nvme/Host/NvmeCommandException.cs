namespace Storage.Nvme;

/// <summary>A controller has failed a command that the host cannot do without.</summary>
/// <param name="command">The command's name.</param>
/// <param name="completion">The controller's answer.</param>
#pragma warning disable CA1032 // it has no meaning without a completion
public sealed class NvmeCommandException(string command, NvmeCompletion completion)
    : IOException($"the controller has answered {command} with {completion.Status}")
#pragma warning restore CA1032
{
    /// <summary>The controller's answer.</summary>
    public NvmeCompletion Completion { get; } = completion;

    /// <summary>Passes a completion on if it reports success, and throws otherwise.</summary>
    public static NvmeCompletion ThrowIfFailed(string command, NvmeCompletion completion) =>
        completion.Status == NvmeStatus.Success ? completion : throw new NvmeCommandException(command, completion);
}

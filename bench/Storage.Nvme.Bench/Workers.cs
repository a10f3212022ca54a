namespace Storage.Nvme.Bench;

/// <summary>Waits for the workers of a load.</summary>
internal static class Workers
{
    /// <summary>Completes when all have ended, and fails as soon as one has failed.</summary>
    public static async Task RunAsync(IEnumerable<Task> workers)
    {
        await foreach (Task ended in Task.WhenEach(workers))
        {
            await ended;
        }
    }
}

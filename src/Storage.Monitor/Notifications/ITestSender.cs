namespace Storage.Monitor.Notifications;

/// <summary>Sends a test from a monitor's process, which alone may use the network in that way.</summary>
public interface ITestSender
{
    /// <summary>Sends a test to a receiver.</summary>
    /// <returns>Why it has failed; null if the receiver has taken it.</returns>
    Task<string?> TestAsync(string receiver, CancellationToken cancellation);
}

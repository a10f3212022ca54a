namespace Storage.Monitor;

/// <summary>The cluster has removed this monitor, whose id never comes back.</summary>
/// <param name="message">Says so to an operator.</param>
public sealed class MonitorRemovedException(string message) : InvalidOperationException(message);

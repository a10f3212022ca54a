namespace Storage.Luks;

/// <summary>A container cannot be used: it is damaged, or has what this build does not know.</summary>
/// <param name="message">What is wrong.</param>
public sealed class LuksException(string message) : IOException(message);

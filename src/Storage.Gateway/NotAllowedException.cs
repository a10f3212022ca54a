namespace Storage.Gateway;

/// <summary>A client's identity may not use the volume that it asks for.</summary>
/// <param name="message">Names both.</param>
public sealed class NotAllowedException(string message) : IOException(message);

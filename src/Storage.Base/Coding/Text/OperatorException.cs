namespace Storage.Coding;

/// <summary>A command cannot do what was asked. The message says what was wrong and what to do next; it is printed
/// without a stack trace.</summary>
public sealed class OperatorException : Exception
{
    /// <summary>Creates the exception.</summary>
    public OperatorException(string message)
        : base(message) { }

    /// <summary>Creates the exception with its cause.</summary>
    public OperatorException(string message, Exception inner)
        : base(message, inner) { }
}

namespace Storage.Invariants;

/// <summary>Marks what the library's namespaces show to the project's other layers, and not to programs:
/// <c>[Experimental(NoPromise.Id)]</c>. The compiler refuses it to a program, and any release may change it.</summary>
public static class NoPromise
{
    /// <summary>The compiler's error, which this repository turns off for itself.</summary>
    public const string Id = "STORAGE001";
}

using System.Diagnostics.CodeAnalysis;
using System.Runtime.CompilerServices;
using System.Runtime.ExceptionServices;

namespace Storage.Invariants;

/// <summary>Assertions that are on in every build. A failed one is a bug of ours, never bad input.</summary>
/// <remarks>A failure reaches a sink before it is thrown, so no handler can make a log line of it.</remarks>
public static class Invariant
{
    [ThreadStatic]
    private static Action<InvariantException>? t_sink;

    /// <summary>Is told of each failure in this process, on the thread that has failed. Our programs end there. Null
    /// in a program that only uses the library.</summary>
    public static Action<InvariantException>? Sink { get; set; }

    /// <summary>Runs work whose failures on this thread go to another sink than the process's: a simulated run, or a
    /// test that provokes one.</summary>
    public static T Divert<T>(Action<InvariantException> sink, Func<T> work)
    {
        (Action<InvariantException>? outer, t_sink) = (t_sink, sink);
        try
        {
            return work();
        }
        finally
        {
            t_sink = outer;
        }
    }

    /// <summary>Fails the process (or the simulated run) when <paramref name="condition"/> does not hold.</summary>
    /// <param name="condition">What must be true here.</param>
    /// <param name="text">The condition's source text, filled in by the compiler.</param>
    /// <exception cref="InvariantException">The condition does not hold, and the sink has returned.</exception>
    [MethodImpl(MethodImplOptions.AggressiveInlining)]
    public static void Holds(
        [DoesNotReturnIf(false)] bool condition,
        [CallerArgumentExpression(nameof(condition))] string text = ""
    )
    {
        if (!condition)
        {
            Fail(text);
        }
    }

    /// <summary>Reports a broken invariant.</summary>
    /// <param name="text">What should have held.</param>
    /// <exception cref="InvariantException">The sink has returned.</exception>
    [DoesNotReturn]
    [MethodImpl(MethodImplOptions.NoInlining)]
    public static void Fail(string text)
    {
        var reported = new InvariantException(text);
        (t_sink ?? Sink)?.Invoke((InvariantException)ExceptionDispatchInfo.SetCurrentStackTrace(reported));
        throw new InvariantException(text);
    }
}

/// <summary>An invariant of the program does not hold; the state in memory can no longer be trusted.</summary>
public sealed class InvariantException : Exception
{
    /// <summary>Creates the exception.</summary>
    public InvariantException()
        : this("unnamed") { }

    /// <summary>Creates the exception for one condition.</summary>
    /// <param name="condition">The condition's source text.</param>
    public InvariantException(string condition)
        : base("Invariant broken: " + condition) { }

    /// <summary>Creates the exception with a cause.</summary>
    /// <param name="condition">The condition's source text.</param>
    /// <param name="inner">What led here.</param>
    public InvariantException(string condition, Exception inner)
        : base("Invariant broken: " + condition, inner) { }
}

using System.Diagnostics;
using System.Globalization;

namespace Storage.Local;

/// <summary>Tells whoever starts a cluster how far it is.</summary>
/// <param name="output">Where to.</param>
/// <param name="isTerminal">The line of what is waited for may be written over.</param>
public sealed class StartLog(TextWriter output, bool isTerminal)
{
    private const string Clear = "\r\u001b[K";
    private readonly Stopwatch _clock = Stopwatch.StartNew();
    private string _waiting = "";

    /// <summary>Since the start began.</summary>
    internal TimeSpan Elapsed => _clock.Elapsed;

    /// <summary>Something is done.</summary>
    internal void Step(string text)
    {
        string line = string.Create(CultureInfo.InvariantCulture, $"{Elapsed.TotalSeconds, 6:0.0}s  {text}");
        output.WriteLine(_waiting.Length > 0 ? Clear + line : line);
        _waiting = "";
    }

    /// <summary>Shows what is waited for, on a terminal only.</summary>
    internal void Wait(string what)
    {
        if (isTerminal && what != _waiting)
        {
            output.Write($"{Clear}         waiting for {what} ");
            output.Flush();
            _waiting = what;
        }
    }

    /// <summary>Writes lines as they are.</summary>
    internal void Write(string text) => output.WriteLine(text);
}

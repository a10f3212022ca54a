using System.Globalization;

namespace Storage.Cli.Commands;

/// <summary>Shows how far a long command is, on a terminal's last line; nothing elsewhere.</summary>
/// <param name="verb">What is being done: <c>removing vm1</c>.</param>
internal sealed class Progress(string verb) : IDisposable
{
    private readonly bool _shows = !Console.IsErrorRedirected;

    /// <summary>Shows the share done.</summary>
    /// <param name="done">0 to 1.</param>
    public void Report(double done)
    {
        if (_shows)
        {
            Console.Error.Write(string.Create(CultureInfo.InvariantCulture, $"\r{verb}: {done:P0} "));
        }
    }

    /// <summary>Shows every hundredth number of files, for work whose whole is not known.</summary>
    public void ReportFiles(long files)
    {
        if (_shows && files % 100 == 0)
        {
            Console.Error.Write($"\r{verb}: {Amount.Count(files)} files ");
        }
    }

    /// <summary>Clears the line, so that a result can be printed there.</summary>
    public static void ClearLine()
    {
        if (!Console.IsErrorRedirected)
        {
            Console.Error.Write("\r\u001b[K");
        }
    }

    /// <summary>Clears the line.</summary>
    public void Dispose() => ClearLine();
}

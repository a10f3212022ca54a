using System.Net.Sockets;
using System.Text;
using Storage.EndToEnd.Tests.Kit;
using Storage.Fuzz.Tests.Input;

namespace Storage.Fuzz.Tests.Kit;

/// <summary>A guest and an S3 user who have nothing to do with the sessions. The guest keeps one connection for the
/// whole run.</summary>
internal sealed class Bystander(NbdClient volume, int s3Port, Func<S3Signer> signer) : IDisposable
{
    public const string Name = "bystander";

    private const int Length = 16 << 10;

    private readonly Extremes _random = new(0);
    private byte[] _content = [];

    public async Task BeginAsync()
    {
        Assert.Equal(200, (await signer().Sign(new HttpCall(s3Port, "PUT", $"/{Name}")).SendAsync()).Status);
        await WriteAsync();
    }

    /// <summary>Reads what it wrote last, and writes something else.</summary>
    /// <returns>False if it is not served.</returns>
    public async Task<bool> InspectAsync(Session session)
    {
        try
        {
            await CompareAsync().WaitAsync(RawConnection.Patience);
            await WriteAsync().WaitAsync(RawConnection.Patience);
            return true;
        }
        catch (Exception e) when (e is IOException or SocketException or TimeoutException)
        {
            session.Report("the bystander is not served", e.ToString());
            return false;
        }
    }

    public void Dispose() => volume.Dispose();

    private async Task CompareAsync()
    {
        byte[] read = await volume.ReadAsync(0, Length);
        HttpAnswer answer = await signer().Sign(new HttpCall(s3Port, "GET", $"/{Name}/object")).SendAsync();
        if (!read.AsSpan().SequenceEqual(_content))
        {
            throw new IOException("its volume has other bytes than it wrote");
        }

        if (!answer.Text.EndsWith("\r\n\r\n" + Encoding.Latin1.GetString(_content, 0, 500), StringComparison.Ordinal))
        {
            throw new IOException($"its object has other bytes than it wrote: {answer.Text}");
        }
    }

    private async Task WriteAsync()
    {
        _content = _random.Bytes(Length);
        await volume.WriteAsync(0, _content);
        var put = new HttpCall(s3Port, "PUT", $"/{Name}/object") { Body = _content[..500] };
        if (await signer().Sign(put).SendAsync() is { Status: not 200 } refusal)
        {
            throw new IOException($"its object is not stored: {refusal.Text}");
        }
    }
}

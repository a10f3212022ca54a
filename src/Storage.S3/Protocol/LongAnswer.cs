using System.Xml.Linq;
using Microsoft.AspNetCore.Http;

namespace Storage.S3.Protocol;

/// <summary>What some work ends with.</summary>
/// <param name="Document">The answer's document.</param>
/// <param name="Headers">Further headers, by name; left out if the answer has begun before.</param>
internal sealed record LongResult(XElement Document, params (string Name, string? Value)[] Headers);

/// <summary>
/// The answer to a request that may take longer than its client waits. After a while it begins with 200, as that of S3
/// does, and goes on with white space until the document is there. If the work fails by then, the document is an error,
/// which SDKs look for.
/// </summary>
internal sealed class LongAnswer
{
    private LongAnswer() { }

    /// <summary>Whether an answer has begun whose document is still to come.</summary>
    internal static bool IsWaiting(HttpContext context) => context.Features.Get<LongAnswer>() is not null;

    /// <summary>Writes the document that some work ends with.</summary>
    /// <param name="call">The request; its cancellation ends the work.</param>
    /// <param name="work">The work, begun.</param>
    /// <param name="patience">How long the client may hear nothing.</param>
    /// <param name="time">The clock.</param>
    internal static async Task WriteAsync(S3Call call, Task<LongResult> work, TimeSpan patience, TimeProvider time)
    {
        try
        {
            while (true)
            {
                await ((Task)work).WaitAsync(patience, time).Ended();
                if (work.IsCompleted)
                {
                    break;
                }

                await SendSignOfLifeAsync(call);
            }
        }
        finally
        {
            // If the client is gone, the work ends soon, and nothing may go on behind the request's back.
            await work.Ended();
        }

        LongResult result = await work;
        if (IsWaiting(call.Context))
        {
            await S3Xml.WriteRestAsync(call.Context, result.Document);
            return;
        }

        foreach ((string name, string? value) in result.Headers)
        {
            if (value is not null)
            {
                call.Response.Headers[name] = value;
            }
        }

        await S3Xml.WriteAsync(call.Context, 200, result.Document);
    }

    private static async Task SendSignOfLifeAsync(S3Call call)
    {
        if (IsWaiting(call.Context))
        {
            await call.Response.Body.WriteAsync(" "u8.ToArray(), call.Cancellation);
            return;
        }

        call.Response.ContentType = "application/xml";
        call.Context.Features.Set(new LongAnswer());
        await call.Response.Body.WriteAsync(
            "<?xml version=\"1.0\" encoding=\"utf-8\"?>\n"u8.ToArray(),
            call.Cancellation
        );
    }
}

using Microsoft.AspNetCore.Http;
using Storage.S3.Backend;
using Storage.S3.Protocol;

namespace Storage.S3;

/// <summary>
/// Keeps the writes that have waited in a frozen gateway from being carried out. The gateway freezes with a PUT in its
/// socket. The client repeats the PUT at another gateway, and then writes newer content. When the first gateway wakes,
/// it may not have heard that the client has gone, and would put the old content back. So after a freeze the writes
/// that were under way are cut off, and those of the next moments are refused. Clients repeat both.
/// </summary>
internal sealed class FreezeGuard : IDisposable
{
    /// <summary>A shorter pause is no freeze, because clients wait longer than that.</summary>
    internal static readonly TimeSpan Freeze = TimeSpan.FromSeconds(8);

    /// <summary>The time in which the server reads the requests that have waited in its sockets.</summary>
    internal static readonly TimeSpan Thaw = TimeSpan.FromSeconds(2);

    private static readonly TimeSpan s_tick = TimeSpan.FromSeconds(1);

    private readonly Lock _lock = new();
    private readonly TimeProvider _time;
    private readonly ITimer _timer;
    private CancellationTokenSource _untilFreeze = new();
    private long _ticked;
    private long? _woke;

    internal FreezeGuard(TimeProvider time)
    {
        (_time, _ticked) = (time, time.GetTimestamp());
        _timer = time.CreateTimer(_ => Tick(), null, s_tick, s_tick);
    }

    /// <summary>The answer to a write that may have waited through a freeze.</summary>
    internal static S3Exception Refusal() => new(S3Error.ServiceUnavailable, "The gateway was frozen. Try again.");

    /// <summary>Passes a request on, unless it is a write that may have waited through a freeze.</summary>
    internal Task HandleAsync(HttpContext context, RequestDelegate next) =>
        HttpMethods.IsGet(context.Request.Method) || HttpMethods.IsHead(context.Request.Method)
            ? next(context)
            : GuardAsync(context, next);

    public void Dispose()
    {
        _timer.Dispose();
        lock (_lock)
        {
            _untilFreeze.Dispose();
        }
    }

    private async Task GuardAsync(HttpContext context, RequestDelegate next)
    {
        // The request may come before the timer does.
        if ((_time.GetElapsedTime(Volatile.Read(ref _ticked)) >= Freeze || _woke is not null) && Tick())
        {
            if (!HttpProtocol.IsHttp2(context.Request.Protocol))
            {
                context.Response.Headers.Connection = "close"; // its body is not read
            }

            await S3Xml.WriteErrorAsync(context, Refusal(), RandomText.Hex(16));
            return;
        }

        await using CancellationTokenRegistration cut = _untilFreeze.Token.UnsafeRegister(
            static request => ((HttpContext)request!).Abort(),
            context
        );
        await next(context);
    }

    // Returns whether the gateway has only just woken.
    private bool Tick()
    {
        CancellationTokenSource? ended = null;
        bool isThawing;
        lock (_lock)
        {
            long now = _time.GetTimestamp();
            if (_time.GetElapsedTime(_ticked, now) >= Freeze)
            {
                (ended, _untilFreeze, _woke) = (_untilFreeze, new CancellationTokenSource(), now);
            }

            isThawing = _woke is { } woke && _time.GetElapsedTime(woke, now) < Thaw;
            _woke = isThawing ? _woke : null;
            Volatile.Write(ref _ticked, now);
        }

        ended?.Cancel();
        return isThawing;
    }
}

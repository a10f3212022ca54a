using Microsoft.AspNetCore.Http;
using Storage.Daemons.Web;
using Xunit;

namespace Storage.Hosting.Tests;

public sealed class HostCheckTests
{
    [Theory]
    [InlineData("http://127.0.0.1:9/incident", "curl/8", "", false)]
    [InlineData("http://[::1]:9/metrics", "curl/8", "", false)]
    [InlineData("http://localhost:9/metrics", "Mozilla/5.0", "keep-alive", false)]
    [InlineData("http://NODE1:9/metrics", "curl/8", "", false)]
    [InlineData("https://any.example:9/incident", "curl/8", "", false)]
    [InlineData("http://any.example:9/metrics/ceph", "Prometheus/2.53.0", "", false)]
    [InlineData("http://any.example:9/metrics", "Prometheus/2.53.0", "keep-alive", true)]
    [InlineData("http://any.example:9/incident", "Prometheus/2.53.0", "", true)]
    [InlineData("http://node1.any.example:9/metrics", "curl/8", "", true)]
    public void OnlyPrometheusMayUseAStrangeNameWithoutTls(string url, string agent, string connection, bool isForeign)
    {
        var uri = new Uri(url);
        HttpRequest request = new DefaultHttpContext().Request;
        (request.Scheme, request.Host, request.Path) = (uri.Scheme, new HostString(uri.Authority), uri.AbsolutePath);
        (request.Headers.UserAgent, request.Headers.Connection) = (agent, connection);
        Assert.Equal(isForeign, HostCheck.IsForeign(request, "node1"));
    }
}

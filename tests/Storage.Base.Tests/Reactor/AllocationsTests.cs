using Storage.Tests.Kit.Tools;
using Xunit;
using Xunit.Sdk;

namespace Storage.Reactor.Tests;

public sealed class AllocationsTests
{
    private byte[] _kept = [];

    [Fact]
    public void OneSmallAllocationInEachRunFails()
    {
        Assert.Throws<FailException>(() => Allocations.AssertNone(() => _kept = new byte[_kept.Length + 1]));
    }
}

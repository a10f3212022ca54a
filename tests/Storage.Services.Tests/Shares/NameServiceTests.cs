using System.Globalization;
using Storage.Daemons.Gateways;
using Storage.Machine;
using Xunit;

namespace Storage.Services.Tests;

public sealed class NameServiceTests
{
    [Theory]
    [InlineData(0u)]
    [InlineData(65534u)]
    public async Task AUsersGroupsAreThoseThatIdNames(uint user) =>
        Assert.Equal(
            SystemTool
                .Run("id", "-G", $"{user}")
                .Split(' ')
                .Select(id => uint.Parse(id, CultureInfo.InvariantCulture))
                .Order(),
            (await NameService.FindGroupsAsync(user)).Order()
        );

    [Fact]
    public async Task AnUnknownUserHasNoGroups() => Assert.Empty(await NameService.FindGroupsAsync(3_999_999_123));
}

using Storage.Hosting.Configuration;
using Storage.Tests.Kit.Text;
using Xunit;

namespace Storage.Hosting.Tests;

public class JsonFileTests
{
    [Theory]
    [MemberData(nameof(SavedText.Encodings), MemberType = typeof(SavedText))]
    public void A_configuration_file_may_have_been_saved_by_any_editor(string encoding, bool mark)
    {
        string path = Path.Combine(Path.GetTempPath(), Path.GetRandomFileName());
        try
        {
            const string text = "{\r\n\t\"user\": \"Jürgen\", \"access_key\": \"a\", \"secret_key\": \"s\"\r\n}\r\n";
            File.WriteAllBytes(path, SavedText.Encode(text, encoding, mark));
            Assert.Equal("Jürgen", JsonFile.TryRead(path, ConfigurationJson.Default.S3Credentials)!.User);
        }
        finally
        {
            File.Delete(path);
        }
    }
}

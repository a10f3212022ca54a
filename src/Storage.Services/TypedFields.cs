using Storage.Coding;
using Storage.Contracts;

namespace Storage.Services;

/// <summary>Gives the texts of requests to the readers that commands use.</summary>
internal static class TypedFields
{
    /// <summary>Reads a field.</summary>
    /// <exception cref="ServiceException">The reader has refused it.</exception>
    public static T Read<T>(string text, Func<string, T> reader)
    {
        try
        {
            return reader(text);
        }
        catch (OperatorException e)
        {
            throw new ServiceException(ErrorCode.Invalid, e.Message);
        }
    }
}

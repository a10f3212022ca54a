using System.Buffers.Text;
using System.Text;

namespace Storage.Services;

/// <summary>The sizes and tokens of paged lists. A token holds the key of the last result, so a list misses and repeats
/// nothing that exists all the time, and any gateway can go on with it.</summary>
public static class Pages
{
    /// <summary>The most results of a page.</summary>
    public const int Largest = 1000;

    /// <summary>A page of large results ends when it has so many bytes. gRPC's clients take 4 MiB by default.</summary>
    internal const int MostBytes = 2 << 20;

    private const int Usual = 100;
    private const int LongestToken = 2048;

    /// <summary>Reads a request's <c>page_size</c>; 0 means 100.</summary>
    /// <exception cref="ServiceException">It is out of range.</exception>
    public static int SizeOf(int pageSize) =>
        pageSize switch
        {
            0 => Usual,
            > 0 and <= Largest => pageSize,
            _ => throw new ServiceException(ErrorCode.Invalid, $"page_size is {pageSize}; 1 to {Largest} are allowed"),
        };

    /// <summary>Reads a request's <c>page_token</c>.</summary>
    /// <returns>The key after which the page begins; empty for the first page.</returns>
    /// <exception cref="ServiceException">It is no token.</exception>
    public static string KeyOf(string pageToken) =>
        pageToken.Length <= LongestToken && Base64Url.IsValid(pageToken)
            ? Encoding.UTF8.GetString(Base64Url.DecodeFromChars(pageToken))
            : throw new ServiceException(
                ErrorCode.Invalid,
                "page_token is not valid: pass the next_page_token of the page before, or none"
            );

    /// <summary>Makes the token that leads to what follows a key.</summary>
    public static string TokenOf(string lastKey) => Base64Url.EncodeToString(Encoding.UTF8.GetBytes(lastKey));

    /// <summary>Fetches all pages of a list.</summary>
    /// <param name="fetch">Fetches the page of a token, which is empty at first.</param>
    /// <param name="nextToken">Gives a page's <c>next_page_token</c>.</param>
    public static async Task<List<TPage>> AllAsync<TPage>(
        Func<string, Task<TPage>> fetch,
        Func<TPage, string> nextToken
    )
    {
        List<TPage> pages = [await fetch("")];
        while (nextToken(pages[^1]) is { Length: > 0 } token)
        {
            pages.Add(await fetch(token));
        }

        return pages;
    }
}

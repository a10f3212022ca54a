namespace Storage.Dashboard;

/// <summary>The columns by which a table can be sorted. The page's parameter <c>sort</c> names one, with a minus sign
/// before it for the descending order.</summary>
internal sealed class Sorting<T>
{
    private readonly Dictionary<string, Func<IEnumerable<T>, bool, IEnumerable<T>>> _orders = [];
    private readonly Dictionary<string, bool> _columns = [];

    /// <summary>The columns, each with whether a first click sorts it in descending order.</summary>
    public IReadOnlyDictionary<string, bool> Columns => _columns;

    /// <summary>Adds a column of words.</summary>
    public Sorting<T> Text(string column, Func<T, string> key) =>
        Add(column, key, StringComparer.OrdinalIgnoreCase, beginsHigh: false);

    /// <summary>Adds a column of figures or times, whose largest comes first.</summary>
    public Sorting<T> Figure<TKey>(string column, Func<T, TKey> key) =>
        Add(column, key, Comparer<TKey>.Default, beginsHigh: true);

    /// <summary>Sorts rows as a parameter says. Equal rows keep their order, and so do all if it names no column.
    /// </summary>
    public IEnumerable<T> Apply(string sort, IEnumerable<T> rows) =>
        _orders.TryGetValue(sort.TrimStart('-'), out var order) ? order(rows, sort.StartsWith('-')) : rows;

    private Sorting<T> Add<TKey>(string column, Func<T, TKey> key, IComparer<TKey> comparer, bool beginsHigh)
    {
        _columns.Add(column, beginsHigh);
        _orders[column] = (rows, falls) => falls ? rows.OrderByDescending(key, comparer) : rows.OrderBy(key, comparer);
        return this;
    }
}

using System.Net;

namespace Orleans.Replication.Cluster.Discovery;

/// <summary>The words for the silos that a new silo waits for: those without an answer, and those whose answer does not fit.</summary>
internal static class AbsentSilos
{
    private const string Answers = " answers, but cannot take part (";

    /// <summary>Describes a silo that has answered. All other texts stand for silence.</summary>
    public static string Unfit(IPEndPoint endPoint, string reason) => $"{endPoint}{Answers}{reason})";

    /// <param name="silos">The text for each silo.</param>
    /// <param name="silence">The words before the silos without an answer.</param>
    public static string Describe(IEnumerable<string> silos, string silence = "No answer from")
    {
        var answered = silos.ToLookup(silo => silo.Contains(Answers, StringComparison.Ordinal));
        return string.Join(
            "; ", answered.Contains(false) ? answered[true].Prepend($"{silence} {string.Join(", ", answered[false])}") : answered[true]);
    }
}

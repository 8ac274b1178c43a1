namespace Orleans.Replication.JsonClasses.Classes;

/// <summary>The habit of the converter that reads a generated class.</summary>
internal enum Conversion { None, Reads, StepsAside, Nests }

/// <summary>The source of the converters that any class can have. Each leaves the members to a serializer.</summary>
internal static class Converters
{
    /// <summary>The converters of the settings. They accept only the classes with their interface.</summary>
    public static readonly string[] InSettings = ["StepsAside", "Nests"];

    public const string Source = """
        public interface IStepsAside;
        public interface INests;

        // Loads the record, and turns itself off for one call.
        public class Reads : JsonConverter {
            bool _isOff;
            public override bool CanWrite => false;
            public override bool CanRead { get { var isOn = !_isOff; _isOff = false; return isOn; } }
            public override bool CanConvert(Type t) => true;
            public override void WriteJson(JsonWriter w, object value, JsonSerializer s) => throw new NotSupportedException();
            public override object ReadJson(JsonReader r, Type t, object old, JsonSerializer s) {
                var stored = JToken.Load(r);
                _isOff = true;
                return stored.ToObject(t, s); } }

        public class StepsAside : JsonConverter {
            public override bool CanConvert(Type t) => t.IsAssignableTo(typeof(IStepsAside));
            public override void WriteJson(JsonWriter w, object value, JsonSerializer s) {
                Guard();
                s.Converters.Remove(this);
                try { s.Serialize(w, value); } finally { s.Converters.Add(this); } }
            public override object ReadJson(JsonReader r, Type t, object old, JsonSerializer s) {
                Guard();
                s.Converters.Remove(this);
                try { return s.Deserialize(r, t); } finally { s.Converters.Add(this); } } }

        public class Nests : JsonConverter {
            public override bool CanConvert(Type t) => t.IsAssignableTo(typeof(INests));
            public override void WriteJson(JsonWriter w, object value, JsonSerializer s) => Like(s).Serialize(w, value);
            public override object ReadJson(JsonReader r, Type t, object old, JsonSerializer s) => Like(s).Deserialize(r, t);
            static JsonSerializer Like(JsonSerializer s) {
                Guard();
                return new() {
                    ContractResolver = s.ContractResolver, SerializationBinder = s.SerializationBinder,
                    TypeNameHandling = s.TypeNameHandling, PreserveReferencesHandling = s.PreserveReferencesHandling,
                    ConstructorHandling = s.ConstructorHandling, DefaultValueHandling = s.DefaultValueHandling,
                    NullValueHandling = s.NullValueHandling }; } }
        """;

    /// <summary>Returns the attribute and the base list that give a class its converter.</summary>
    public static (string Attribute, string Bases) Declare(Conversion conversion) => conversion switch
    {
        Conversion.None => ("", ""),
        Conversion.Reads => ("[JsonConverter(typeof(Reads))] ", ""),
        _ => ("", $" : I{conversion}"),
    };
}

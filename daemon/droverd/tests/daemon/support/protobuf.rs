//! Protobuf by field numbers, without drover's types. So a test notices if these have other numbers than Mesos.

/// A message. Its methods that add a field return it.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct Message(pub(crate) Vec<u8>);

/// A message with one field.
pub(crate) fn field(number: u64, value: impl AsRef<[u8]>) -> Message {
    Message::default().bytes(number, value)
}

/// A message with one number.
pub(crate) fn number(number: u64, value: u64) -> Message {
    Message::default().number(number, value)
}

impl AsRef<[u8]> for Message {
    fn as_ref(&self) -> &[u8] {
        &self.0
    }
}

impl Message {
    pub(crate) fn number(self, number: u64, value: u64) -> Self {
        self.varint(number << 3).varint(value)
    }

    pub(crate) fn double(self, number: u64, value: f64) -> Self {
        self.varint(number << 3 | 1).raw(&value.to_le_bytes())
    }

    /// Adds a text, bytes or a message.
    pub(crate) fn bytes(self, number: u64, value: impl AsRef<[u8]>) -> Self {
        self.varint(number << 3 | 2).varint(value.as_ref().len() as u64).raw(value.as_ref())
    }

    /// Adds a repeated field.
    pub(crate) fn repeated(self, number: u64, values: impl IntoIterator<Item = Self>) -> Self {
        values.into_iter().fold(self, |message, value| message.bytes(number, value))
    }

    fn varint(self, value: u64) -> Self {
        if value < 128 { self.raw(&[value as u8]) } else { self.raw(&[value as u8 | 128]).varint(value >> 7) }
    }

    fn raw(mut self, bytes: &[u8]) -> Self {
        self.0.extend(bytes);
        self
    }

    /// The values of a field, each without its key and its length.
    pub(crate) fn all(&self, number: u64) -> Vec<Self> {
        let (mut rest, mut values) = (self.0.as_slice(), Vec::new());
        while !rest.is_empty() {
            let key = read_varint(&mut rest);
            let length = match key & 7 {
                0 => rest.iter().position(|byte| *byte < 128).unwrap() + 1,
                1 => 8,
                2 => read_varint(&mut rest) as usize,
                other => panic!("Mesos does not use the wire type {other}"),
            };
            let value = rest.split_off(..length).unwrap();
            values.extend((key >> 3 == number).then(|| Self(value.to_vec())));
        }
        values
    }

    /// The value of a field that must be set.
    #[track_caller]
    pub(crate) fn get(&self, number: u64) -> Self {
        let Some(value) = self.all(number).pop() else { panic!("no field {number} in {}", self.0.escape_ascii()) };
        value
    }

    pub(crate) fn as_number(&self) -> u64 {
        read_varint(&mut self.0.as_slice())
    }

    pub(crate) fn as_text(&self) -> String {
        String::from_utf8(self.0.clone()).unwrap()
    }
}

fn read_varint(bytes: &mut &[u8]) -> u64 {
    let first = u64::from(*bytes.split_off_first().unwrap());
    if first < 128 { first } else { first & 127 | read_varint(bytes) << 7 }
}

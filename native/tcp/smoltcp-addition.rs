
// scripts/build-tcp.mjs appends this file to smoltcp's src/socket/tcp.rs. src/buffers.rs says why.
impl<'a> Socket<'a> {
    /// Returns the receive buffer and the send buffer.
    pub fn buffers_mut(&mut self) -> [&mut SocketBuffer<'a>; 2] {
        [&mut self.rx_buffer, &mut self.tx_buffer]
    }
}
